package agent

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
)

// Past lets a node that joins late, or was offline, backfill the history of a run from other nodes: per-step losses, the curves of the live
// page and TensorBoard summaries. Each kind of history is a named payload. Past is safe for concurrent use.
type Past struct {
	node    atomic.Pointer[agent] // the running node; nil if there is none
	mu      sync.Mutex
	tellers map[string]Teller
}

// Teller serves a payload, starting at a position such as a step. It returns at most MaxTold bytes, or a single item that is larger.
// The result is empty if the node doesn't have the first item.
type Teller func(ctx context.Context, from int64) ([]byte, error)

// MaxTold is the approximate size limit, in bytes, of what a Teller returns.
const MaxTold = 4 << 20

// NewPast returns a Past for the Config of a node.
func NewPast() *Past { return &Past{tellers: map[string]Teller{}} }

// Tell registers the function that serves the named payload to other nodes.
func (p *Past) Tell(name string, t Teller) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tellers[name] = t
}

// Ask requests the named payload from the other nodes of the run, longest-standing members first, until use returns true. It also returns
// when all nodes were asked or ctx is canceled. It asks no node before this one has found others, or after it has stopped.
func (p *Past) Ask(ctx context.Context, name string, from int64, use func(node string, answer []byte) (enough bool)) {
	a := p.node.Load()
	if a == nil {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(a.ctx, stop)()
	others := a.others()
	slices.SortStableFunc(others, func(a, b view.Fact) int { return cmp.Compare(a.Entry-1, b.Entry-1) }) // 0 (not a member yet) sorts last
	for _, f := range others {
		if ctx.Err() != nil {
			return
		}
		b, err := pull.History.Join(name).Get(ctx, a.client, f.Addr, from, 0)
		if err != nil {
			a.log.Debug("backfilling from a peer failed", "of", name, "from", from, "peer", f.ID, "addr", f.Addr, "error", err)
			continue
		}
		if len(b) > 0 && use(f.ID, b) {
			return
		}
	}
}

// answer serves the request of another node.
func (p *Past) answer(ctx context.Context, name string, from int64) ([]byte, error) {
	p.mu.Lock()
	teller := p.tellers[name]
	p.mu.Unlock()
	if teller == nil {
		return nil, fs.ErrNotExist
	}
	return teller(ctx, from)
}
