package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
)

// Store returns a read-only store of the checkpoints in Objects, and a function that returns the service's error, if there was one.
// Once failed returns an error, the store's results are meaningless: it may have mistaken an unreachable checkpoint for a corrupt one.
func Store(ctx context.Context, objects Objects) (store *checkpoint.Store, failed func() error, err error) {
	return Config{Objects: objects}.Store(ctx)
}

// Store is like the function [Store], and logs when it waits for the service.
func (cfg Config) Store(ctx context.Context) (store *checkpoint.Store, failed func() error, err error) {
	reader := newReadFS(ctx, cfg, startTimeout)
	store, err = checkpoint.Open(reader, cfg.Objects.String())
	reader.timeout = readTimeout
	return store, func() error { return reader.err }, cmp.Or(reader.err, err)
}

// Restore downloads the newest valid checkpoint of a run to a local store if it is newer than the local ones. For other runs for which
// continued returns true, it downloads all newer checkpoints. It returns the corrupt checkpoints that it skipped.
//
// If the local store has a newer checkpoint, that is queued for upload.
func (m *Mirror) Restore(ctx context.Context, local *checkpoint.Store, run [32]byte, continued func(checkpoint.Run) bool) ([]checkpoint.Skipped, error) {
	skipped, err := m.restore(ctx, local, run, continued)
	if err != nil && m.cfg.MayBeAway && ctx.Err() == nil && transient(err) {
		m.log.Warn("remote checkpoints can't be read; resuming from the local checkpoints",
			"from", m.objects.String(), "error", err)
		err = nil
	}
	if err != nil {
		return skipped, fmt.Errorf("checkpoints can't be read: %w", err)
	}
	if v := newest(local, run); v > 0 {
		m.Offer(local, run, v)
	}
	return skipped, nil
}

func (m *Mirror) restore(ctx context.Context, local *checkpoint.Store, run [32]byte, continued func(checkpoint.Run) bool) (skipped []checkpoint.Skipped, err error) {
	remote, failed, err := m.cfg.Store(ctx)
	if err != nil {
		return nil, err
	}
	remote.Decoder = local.Decoder
	runs, err := remote.Trajectories()
	if err != nil || failed() != nil {
		return nil, cmp.Or(failed(), err)
	}
	for _, r := range runs {
		if r.ID != run && !continued(r) {
			continue
		}
		f := download{m, remote, local, r.ID, r.ID != run}
		for range attempts {
			var corrupt []checkpoint.Skipped
			corrupt, err = f.run(ctx)
			if err = cmp.Or(failed(), err); !errors.Is(err, errPruned) {
				skipped = append(skipped, corrupt...)
				break
			}
		}
		if err != nil {
			return skipped, err
		}
	}
	return skipped, nil
}

// errPruned means that another node removed a checkpoint while it was being read, so a newer one exists.
var errPruned = errors.New("checkpoints are removed faster than they can be read")

// attempts is the maximum number of tries after errPruned.
const attempts = 5

// download copies the checkpoints of one run to a local store.
type download struct {
	m             *Mirror
	remote, local *checkpoint.Store
	id            [32]byte
	all           bool // all that are newer than the local ones, not only the newest
}

func (f download) run(ctx context.Context) (skipped []checkpoint.Skipped, err error) {
	versions, err := f.remote.Versions(f.id)
	if err != nil {
		return nil, err
	}
	have := newest(f.local, f.id)
	for _, v := range slices.Backward(versions) {
		if v <= have && (v > 0 || f.local.Find(f.id, 0).Err == nil) {
			continue
		}
		snap, err := f.remote.LoadVersion(f.id, v)
		if err != nil {
			if errors.Is(f.remote.Find(f.id, v).Err, fs.ErrNotExist) {
				return nil, errPruned
			}
			skipped = append(skipped, f.m.skip(f.id, v, err))
			continue
		}
		if _, err := f.local.Save(snap); err != nil {
			return skipped, err
		}
		f.m.log.Info("downloaded a checkpoint", "from", f.m.objects.String(), "step", snap.Step)
		if !f.all {
			have = max(have, v)
		}
	}
	return skipped, ctx.Err()
}

// skip records that a checkpoint is corrupt, so that it is uploaded again when training reaches its version.
func (m *Mirror) skip(run [32]byte, version uint64, damage error) checkpoint.Skipped {
	name := checkpoint.Name(run, version)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.corrupt[name] = true
	at := m.objects.String() + "/" + name
	return checkpoint.Skipped{Path: at, Reason: strings.TrimPrefix(damage.Error(), "checkpoint: load: "+at+"/")}
}

// newest returns the newest valid version of a run in a store, or 0.
func newest(store *checkpoint.Store, run [32]byte) uint64 {
	versions, err := store.Versions(run)
	if err != nil {
		return 0
	}
	for _, v := range slices.Backward(versions) {
		if store.Verify(store.Path(run, v)) == nil {
			return v
		}
	}
	return 0
}
