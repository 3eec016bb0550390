package run

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// Existing describes the runs in a checkpoint directory, and which of them a job resumes.
type Existing struct {
	store  *checkpoint.Store
	runs   []checkpoint.Run  // all in the directory
	same   []checkpoint.Run  // those of the job; there are several if the run was extended
	sameIn *checkpoint.Store // the store that has them: store, or the remote one
	failed func() error      // as in locate.Checkpoints, for sameIn
}

// FindRun finds the run of a job in a checkpoint directory or, if it isn't there, in the remote store. The run may have a different
// stopping condition. j gets the run's numerics version, since a run keeps the rules with which it started.
func (l Loader) FindRun(ctx context.Context, j *job.Job, dir string) (Existing, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return Existing{}, err
	}
	e := Existing{store: store, sameIn: store, failed: func() error { return nil }}
	e.runs, e.same, err = l.runsOf(ctx, j, store)
	if err != nil || len(e.same) > 0 || l.Remote == nil {
		return e, err
	}
	remote, failed, err := l.Remote(ctx)
	if err == nil {
		_, e.same, err = l.runsOf(ctx, j, remote)
		e.sameIn, e.failed = remote, failed
	}
	return e, errors.Join(failed(), err)
}

// runsOf returns all runs in a store, and those of a job. The job gets their numerics version.
func (l Loader) runsOf(ctx context.Context, j *job.Job, store *checkpoint.Store) (all, same []checkpoint.Run, err error) {
	all, err = store.Trajectories()
	for _, r := range all {
		as := *j
		as.Resume(job.NumericsOf(r.Job))
		as.Maths = locate.ExpandedAs(ctx, as.Maths, r.Job, l.Env).EndingAs(r.Job)
		if bytes.Equal(as.Canonical(), r.Job) {
			j.Resume(job.NumericsOf(r.Job))
			same = append(same, r)
		}
	}
	return all, same, err
}

// start returns the state that the run was forked from, or nil if it is not a fork or has not started. Earlier releases didn't store
// that state, but a later extension of their run does.
func (e Existing) start() (*checkpoint.Snapshot, error) {
	var corrupt error
	for _, r := range e.same {
		start, err := ForkStart(e.sameIn, r.ID)
		if start != nil {
			start.Sums = e.sameIn.Find(r.ID, 0).Manifest.TensorSums() // loading has verified them
			return start, nil
		}
		corrupt = cmp.Or(corrupt, err)
	}
	return nil, corrupt
}

// parts returns the parts that the run is bound to, as dataset.Env.Parts takes them. It returns nil unless the run has
// started, and its job reads a table in place.
func (e Existing) parts(j *job.Job) ([]byte, error) {
	if table, ok := j.Data.(*dataset.CSV); !ok || !table.InPlace || len(e.same) == 0 {
		return nil, nil
	}
	entries, corrupt := e.sameIn.List()
	for _, entry := range slices.Backward(entries) {
		isOfRun := func(r checkpoint.Run) bool { return r.ID == entry.Manifest.Trajectory }
		if entry.Err != nil || !slices.ContainsFunc(e.same, isOfRun) {
			continue
		}
		meta, err := e.sameIn.Meta(entry)
		if err == nil {
			return step.DataUseOf(&checkpoint.Snapshot{Meta: meta}).Parts, nil
		}
		corrupt = cmp.Or(corrupt, err)
	}
	if corrupt != nil {
		return nil, StateError{fmt.Errorf("the run's list of parts: %w", corrupt)}
	}
	return nil, nil
}

// ForkStart returns the initial state of a run, or nil if the store doesn't have it: only forks store theirs.
func ForkStart(store *checkpoint.Store, run [32]byte) (*checkpoint.Snapshot, error) {
	versions, err := store.Versions(run)
	if err != nil || !slices.Contains(versions, 0) {
		return nil, err
	}
	store.Decoder.Narrow = true
	snap, err := store.LoadVersion(run, 0)
	if err != nil {
		return nil, StateError{fmt.Errorf("the initial state of the run: %w (delete %s, and repeat the command with the original weights or --fork; later checkpoints are kept)", err, store.Path(run, 0))}
	}
	return snap, nil
}

// InitialState returns the checkpoint that a run starts from, or nil if it is not a fork. fork is the path of a checkpoint or a run,
// or "". A fork that has started resumes without that path, and ignores newer checkpoints of the run that it was forked from.
func (l Loader) InitialState(e Existing, fork string) (*checkpoint.Snapshot, error) {
	if l.inputs != nil {
		return l.inputs.start()
	}
	if fork == "" {
		return e.start()
	}
	found, err := l.find(fork)
	if err == nil && found.Single {
		snap, err := found.Store.Load(found.Entries[0].Path)
		if err != nil {
			return nil, cmp.Or[error](found.Failed(), StateError{err})
		}
		return snap, nil
	}
	start, startErr := e.start()
	switch {
	case startErr != nil:
		return nil, startErr
	case start != nil:
		l.notify("resuming the fork in %s; --fork %s is not read again", e.sameIn.Dir(), fork)
		return start, nil
	case err != nil:
		return nil, fmt.Errorf("--fork: %w", err)
	}
	snap, at, err := found.LoadModel(l.ReportCorrupt)
	if err != nil {
		if found.Failed() == nil {
			err = StateError{err}
		}
		return nil, fmt.Errorf("--fork: %w", err)
	}
	l.notify("starting from %s", at)
	return snap, nil
}

// Accepts reports whether the directory is empty, or has a run that a task continues. Nodes reject any other directory.
func (e Existing) Accepts(t *step.Task) bool {
	continues := func(r checkpoint.Run) bool {
		return r.ID == t.Trajectory || t.IsOtherNight(r.ID, r.Job) || t.Earlier(r.ID, r.Job) != nil
	}
	return len(e.runs) == 0 || slices.ContainsFunc(e.runs, continues)
}
