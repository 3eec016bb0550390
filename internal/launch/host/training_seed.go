package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// seed copies the data, the initial state and the newest checkpoint from the client, unless this machine has them. Each of the copies
// resumes after an interruption.
func (training) seed(ctx context.Context, s *session, seed Seed) (err error) {
	o := seed.Orders
	j, err := startup.JoinedJob(&o.Invitation)
	if err != nil {
		return err
	}
	train, test, err := s.copyData(ctx, o, j.Data.(dataset.Spec))
	defer func() { err = errors.Join(err, dataset.Close(train, test)) }()
	if err != nil {
		return fmt.Errorf("cannot store the data: %w", err)
	}
	if o.Invitation.Forked {
		fork := func(start *checkpoint.Snapshot) (*step.Task, error) { return step.Fork(j, train, test, start) }
		if err := s.copyStart(ctx, o, fork); err != nil {
			return fmt.Errorf("cannot store the model: %w", err)
		}
	}
	if seed.Version > 0 {
		if _, err := CopyCheckpoint(ctx, s.client, s.Dir.run().Checkpoints(), o.Invitation.Run, seed.Version, s.show); err != nil {
			return fmt.Errorf("cannot store the checkpoint: %w", err)
		}
	}
	return nil
}

// copyLedger copies the ledger of a run that may have started from another run. A node can compute only its own run's
// part of the ledger, from the data.
func (s *session) copyLedger(ctx context.Context, o *Orders) error {
	dir := s.Dir.run().Checkpoints()
	path := filepath.Join(dir, ledger.Name)
	if !o.Invitation.Forked || o.KeepBase || files.Exists(path) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temp, release, err := files.Temp(path) // another client may be sending the ledger too
	if err != nil {
		return err
	}
	if err = CopyLedger(ctx, s.client, temp); err == nil {
		err = files.Rename(temp, path)
	}
	return errors.Join(err, release())
}

// CopyLedger copies the ledger in the checkpoint store of a peer.
func CopyLedger(ctx context.Context, from Peer, path string) error {
	return CopyFile(ctx, from, pull.Checkpoints.Join(ledger.Name).Name, path, func(Transfer) {})
}

// copyStart stores the initial state of a fork. The client sends only the pieces that are neither in the cache nor
// published.
func (s *session) copyStart(ctx context.Context, o *Orders, fork func(*checkpoint.Snapshot) (*step.Task, error)) error {
	store, err := checkpoint.Open(checkpoint.OS(), s.Dir.run().Checkpoints())
	if err != nil || files.Exists(store.Path(o.Invitation.Run, 0)) {
		return err
	}
	get := func(ctx context.Context, _, name string, i int64) ([]byte, error) {
		return s.client(ctx, pipe.Request{Name: pull.Start.Join(name).Name, Offset: i})
	}
	cfg := swarm.Config{
		Index: func(ctx context.Context) ([]byte, error) { return get(ctx, "", swarm.IndexName, 0) },
		Peers: func() []string { return []string{"the client"} }, Get: get, Log: s.Log,
		Cache:    cmp.Or(basesCache(s.Bases, o), swarm.Cache{Dir: s.Dir.pieces(), Limit: allData}),
		Progress: func(done, total int64) { s.show(Transfer{"the model", done, total}) },
	}
	index, err := cfg.Index(ctx)
	if err != nil {
		return err
	}
	state, err := swarm.Empty(index, memlimit.Bytes())
	if err != nil {
		return err
	}
	s.copyPublished(ctx, state, cfg)
	start, err := state.Copy(ctx, cfg)
	if err != nil {
		return err
	}
	t, err := fork(start) // the task knows which tensors later checkpoints share
	if err != nil {
		return err
	}
	if err := t.KeepStart(store); err != nil {
		return err
	}
	return files.RemoveAll(s.Dir.pieces())
}

// copyData fills the node's cache with all samples, or only with the description of a table in a bucket. The caller
// closes the datasets, also after an error.
func (s *session) copyData(ctx context.Context, o *Orders, spec dataset.Spec) (train, test dataset.Dataset, err error) {
	env := dataset.Env{Peers: &clientData{session: s}, KeepDir: s.Dir.run().Cache(), KeepBytes: allData, Log: s.Log}
	if train, test, err = dataset.OpenPeers(ctx, spec, env); err != nil || o.Table != "" {
		return train, test, err
	}
	if err = dataset.Fetch(ctx, train); err == nil && test != nil {
		err = dataset.Fetch(ctx, test)
	}
	return train, test, err
}

// clientData is a dataset.Source that reads from the client, for a machine that is being seeded.
type clientData struct {
	*session
	received atomic.Int64
}

func (*clientData) String() string { return "the client" }

func (c *clientData) Whole(ctx context.Context, name string, _ int64, check func([]byte) error) ([]byte, error) {
	text, err := c.client(ctx, pipe.Request{Name: name})
	if err != nil {
		return nil, err
	}
	return text, check(text)
}

func (c *clientData) Part(ctx context.Context, name string, offset int64, dst []byte, check func(int) error) (int, error) {
	sent, err := c.client(ctx, pipe.Request{Name: name, Offset: offset, Length: len(dst)})
	if err != nil {
		return 0, err
	}
	c.show(Transfer{What: "the data", Done: c.received.Add(int64(len(sent)))})
	n, err := pull.Decompress(dst, sent)
	if err != nil {
		return 0, err
	}
	return n, check(n)
}
