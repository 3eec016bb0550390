package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// runResults implements results for a run: its checkpoints, its scores, and the journals of its nodes.
type runResults struct {
	dir    rundir.Dir
	store  *checkpoint.Store
	run    agent.Invitation
	newest atomic.Pointer[intact]
}

// intact describes a verified checkpoint. The zero value stands for the start of the run.
type intact struct {
	steer.Local
	path string
}

func openRunResults(dir rundir.Dir, rec *record) (results, error) {
	path := rec.Checkpoints
	if !filepath.IsAbs(path) {
		path = filepath.Join(string(dir), path)
	}
	store, err := checkpoint.Open(checkpoint.OS(), path)
	if err != nil {
		return nil, err
	}
	r := &runResults{dir: dir, store: store, run: rec.Invitation}
	newest, err := newestIntact(store, r.run.Run, 0)
	r.newest.Store(&newest)
	return r, err
}

// newestIntact returns the newest intact checkpoint of a run after a state version, or the zero value.
func newestIntact(store *checkpoint.Store, fingerprint [32]byte, after uint64) (intact, error) {
	versions, err := store.Versions(fingerprint)
	for _, version := range slices.Backward(versions) {
		if version > after && store.Verify(store.Path(fingerprint, version)) == nil {
			return describe(store.Path(fingerprint, version))
		}
	}
	return intact{}, err
}

// describe reads the position of a verified checkpoint.
func describe(path string) (intact, error) {
	meta, err := files.ReadJSON[step.Meta](filepath.Join(path, "meta.json"))
	return intact{steer.Local{Version: meta.Transition, Step: meta.Step, Final: meta.Next == step.Done}, path}, err
}

func (r *runResults) has(s host.Saved) bool { return s.Newest <= r.newest.Load().Version }
func (r *runResults) local() steer.Local    { return r.newest.Load().Local }

// fetch copies the newest intact checkpoint. It also returns an error if that is older than a corrupt checkpoint.
func (r *runResults) fetch(ctx context.Context, from host.Peer, saved host.Saved, show func(host.Transfer)) error {
	if err := r.fetchStart(ctx, from, show); err != nil {
		return err
	}
	var corrupt error
	for tried := map[uint64]bool{}; ; { // a running node replaces its checkpoints, so each attempt lists them
		versions, err := host.Versions(ctx, from, r.run.Run)
		if err != nil {
			return err
		}
		versions = slices.DeleteFunc(versions, func(v uint64) bool { return tried[v] || r.has(host.Saved{Newest: v}) })
		if len(versions) == 0 || len(tried) == maxCheckpointsTried {
			return cmp.Or(corrupt, fmt.Errorf("the checkpoint of step %d no longer exists", saved.Step))
		}
		tried[versions[0]] = true
		switch err := r.fetchVersion(ctx, from, versions[0], show); {
		case err == nil && r.has(saved):
			return nil
		case errors.As(err, new(*checkpoint.Damage)) || errors.Is(err, fs.ErrNotExist):
			corrupt = cmp.Or(corrupt, err)
		case err != nil:
			return err
		}
	}
}

const maxCheckpointsTried = 10

// errNotPruned is the error of a fetch that has succeeded otherwise.
var errNotPruned = errors.New("cannot remove older checkpoints")

func (r *runResults) fetchVersion(ctx context.Context, from host.Peer, version uint64, show func(host.Transfer)) error {
	path, err := host.CopyCheckpoint(ctx, from, r.store.Dir(), r.run.Run, version, show)
	if err != nil {
		return err
	}
	fetched, err := describe(path)
	if err != nil {
		return err
	}
	r.newest.Store(&fetched)
	if _, err := r.store.Prune(r.run.Run, version, r.run.Keep); err != nil {
		return fmt.Errorf("%w: %w", errNotPruned, err)
	}
	return nil
}

// fetchStart copies the ledger and the initial state, which only the directory of an adopted run lacks.
func (r *runResults) fetchStart(ctx context.Context, from host.Peer, show func(host.Transfer)) (err error) {
	if path := filepath.Join(r.store.Dir(), ledger.Name); !files.Exists(path) {
		err = files.IgnoreMissing(host.CopyLedger(ctx, from, path))
	}
	if err == nil && r.run.Forked && !files.Exists(r.store.Path(r.run.Run, 0)) {
		_, err = host.CopyCheckpoint(ctx, from, r.store.Dir(), r.run.Run, 0, show)
	}
	return files.IgnoreMissing(err)
}

func (r *runResults) fetchLogs(ctx context.Context, from host.Peer, node rundir.Dir, last bool, show func(host.Transfer)) error {
	replaced := []string{node.About(), node.Samples()}
	if r.local().Final {
		replaced = append(replaced, r.dir.Scores())
	}
	appended := []string{rundir.JournalName}
	for _, events := range []string{rundir.TrainEventsName + "/", rundir.ValidationEventsName + "/"} {
		names, err := host.List(ctx, from, host.CallFile+events)
		if files.IgnoreMissing(err) != nil {
			return err
		}
		for _, name := range names {
			appended = append(appended, events+name)
		}
	}
	var errs []error // a file that fails does not keep the others from being copied
	for _, path := range replaced {
		errs = append(errs, files.IgnoreMissing(host.CopyFile(ctx, from, host.CallFile+filepath.Base(path), path, show)))
	}
	for _, name := range appended {
		err := host.CopyLog(ctx, from, host.CallFile+name, filepath.Join(string(node), name), last, show)
		errs = append(errs, files.IgnoreMissing(err))
	}
	slices.Reverse(errs) // the last error is the lost connection, if there is one
	return cmp.Or(errs...)
}

// checkpointText names the checkpoint of a step. Step 0 stands for no checkpoint.
func checkpointText(step uint64) string {
	if step == 0 {
		return "no checkpoint"
	}
	return fmt.Sprintf("the checkpoint of step %d", step)
}
