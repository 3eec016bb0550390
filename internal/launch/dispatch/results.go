package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe/tensorboard"
)

// runResults implements results for a run: its checkpoints, its scores, and the journals of its nodes.
type runResults struct {
	dir    rundir.Dir
	store  *checkpoint.Store
	run    agent.Invitation
	log    *slog.Logger
	newest atomic.Pointer[intact]
}

// intact describes a verified checkpoint. The zero value stands for the start of the run.
type intact struct {
	steer.Local
	path string
}

func openRunResults(dir rundir.Dir, rec *record, log *slog.Logger) (results, error) {
	path := rec.Checkpoints
	if !filepath.IsAbs(path) {
		path = filepath.Join(string(dir), path)
	}
	store, err := checkpoint.Open(checkpoint.OS(), path)
	if err != nil {
		return nil, err
	}
	r := &runResults{dir: dir, store: store, run: rec.Invitation, log: log}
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

func (r *runResults) checkpoints(from host.Peer, show func(host.Transfer)) host.CheckpointCopy {
	return host.CheckpointCopy{From: from, To: r.store, Run: r.run.Run, Keep: r.run.Keep, Show: show, Log: r.log}
}

// fetch copies the newest intact checkpoint. It also returns an error if that is older than a corrupt checkpoint.
func (r *runResults) fetch(ctx context.Context, from host.Peer, saved host.Saved, show func(host.Transfer)) error {
	if path := filepath.Join(r.store.Dir(), ledger.Name); !files.Exists(path) { // the run was adopted
		if err := files.IgnoreMissing(host.CopyLedger(ctx, from, path)); err != nil {
			return err
		}
	}
	if saved.Newest > 0 && r.has(saved) { // the copy for a feed has been faster
		return nil
	}
	path, copyErr := r.checkpoints(from, show).Newest(ctx, r.local().Version+1, saved.Newest)
	if path == "" {
		return copyErr
	}
	fetched, err := describe(path)
	if err != nil {
		return err
	}
	r.newest.Store(&fetched)
	return copyErr
}

func (r *runResults) fetchKept(ctx context.Context, from host.Peer, show func(host.Transfer)) error {
	return r.checkpoints(from, show).Kept(ctx, r.local().Version)
}

func (r *runResults) fetchLogs(ctx context.Context, from host.Peer, node rundir.Dir, last bool, show func(host.Transfer)) error {
	if err := files.MkdirPrivate(string(node)); err != nil { // the run directory may be shared, unlike the samples
		return err
	}
	appended, err := eventFiles(ctx, from, "./")
	if err != nil {
		return err
	}
	appended = append(appended, rundir.JournalName)
	var errs []error // a file that fails does not keep the others from being copied
	for _, path := range []string{node.About(), node.Samples()} {
		errs = append(errs, files.IgnoreMissing(host.CopyFile(ctx, from, host.CallFile+filepath.Base(path), path, show)))
	}
	if r.local().Final {
		errs = append(errs, files.IgnoreMissing(r.fetchScores(ctx, from, node, show)))
	}
	for _, name := range appended {
		err := host.CopyLog(ctx, from, host.CallFile+name, filepath.Join(string(node), name), last, show)
		errs = append(errs, files.IgnoreMissing(err))
	}
	slices.Reverse(errs) // the last error is the lost connection, if there is one
	return cmp.Or(errs...)
}

// fetchScores copies the scores of the run through the private directory of a node, since they may have records.
func (r *runResults) fetchScores(ctx context.Context, from host.Peer, node rundir.Dir, show func(host.Transfer)) error {
	if err := host.CopyFile(ctx, from, host.CallFile+filepath.Base(node.Scores()), node.Scores(), show); err != nil {
		return err
	}
	card, err := scorecard.Read(string(node))
	if card == nil {
		return err
	}
	return errors.Join(card.Write(string(r.dir)), files.Remove(node.Scores()))
}

// eventFiles lists the files for TensorBoard in and below a directory of a node, whose name ends in a slash.
func eventFiles(ctx context.Context, from host.Peer, dir string) (all []string, err error) {
	names, err := host.List(ctx, from, host.CallFile+dir)
	for _, name := range names {
		base, isDir := strings.CutSuffix(name, "/")
		switch {
		case !tensorboard.Wrote(base):
		case isDir:
			below, err := eventFiles(ctx, from, dir+name)
			if err != nil {
				return nil, err
			}
			all = append(all, below...)
		default:
			all = append(all, dir+name)
		}
	}
	return all, files.IgnoreMissing(err)
}

// checkpointText names the checkpoint of a step. Step 0 stands for no checkpoint.
func checkpointText(step uint64) string {
	if step == 0 {
		return "no checkpoint"
	}
	return fmt.Sprintf("the checkpoint of step %d", step)
}
