package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

const (
	// borrowLimit is how long a node tries to borrow a microbatch before it reads the samples itself.
	borrowLimit = 5 * time.Second
	// borrowAgain is the pause between two tries. An owner may learn of its new shards a moment after the borrower.
	borrowAgain = 50 * time.Millisecond
)

// loanName is the format of a name within pull.Samples: run fingerprint, kind, step and microbatch.
const loanName = "%x %s %d %d"

// borrow implements step.Borrow.
func (a *agent) borrow(ctx context.Context, shard int, r step.LoanRequest, accept func([]byte) error) (lent bool) {
	limited, cancel := context.WithTimeout(ctx, a.stretch(borrowLimit))
	defer cancel()
	err := errors.New("no node owns the shard")
	for again := true; again; again = notify.Wait(limited, nil, borrowAgain) {
		for _, l := range *a.lenders.Load() {
			if shard < l.Shards.Lo || shard >= l.Shards.Hi || limited.Err() != nil {
				continue
			}
			if err = a.borrowFrom(limited, l, r, accept); err == nil {
				return true
			}
		}
	}
	if ctx.Err() == nil {
		a.log.Info("no node lends a microbatch; reading it here", "step", r.Step, "shard", shard, "error", err)
	}
	return false
}

// borrowFrom asks one node for a microbatch.
func (a *agent) borrowFrom(ctx context.Context, l replica.Lender, r step.LoanRequest, accept func([]byte) error) error {
	p := pull.Samples.Join(fmt.Sprintf(loanName, a.task.Trajectory, r.Kind, r.Step, r.Index))
	p.Limit = pull.CompressedLimit(a.task.LoanBytes())
	sent, err := p.Get(ctx, a.client, l.Addr, 0, 0)
	if err != nil {
		return fmt.Errorf("asking %s: %w", l.ID, err)
	}
	encoded := make([]byte, a.task.LoanBytes())
	n, err := pull.Decompress(encoded, sent)
	if err == nil {
		err = accept(encoded[:n])
	}
	if err != nil {
		return fmt.Errorf("%s sent %w", l.ID, corrupt(err))
	}
	return nil
}

// lend serves pull.Samples.
func (s *server) lend(ctx context.Context, name string) ([]byte, error) {
	var run []byte
	var r step.LoanRequest
	if _, err := fmt.Sscanf(name, loanName, &run, &r.Kind, &r.Step, &r.Index); err != nil {
		return nil, fmt.Errorf("invalid request for samples %q: %w", name, err)
	}
	t := s.agent.task
	if string(run) != string(t.Trajectory[:]) {
		return nil, errors.New("the request for samples belongs to another run")
	}
	encoded, err := t.Lend(ctx, s.pong.Load().shards, r)
	if errors.Is(err, step.ErrNotOwned) {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	}
	if err != nil {
		return nil, err
	}
	return pull.Compress(encoded), nil
}
