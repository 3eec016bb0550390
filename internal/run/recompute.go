package run

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// ExactTask builds the task of a run as it began, so that its steps can be computed again. jobFile is as in
// [Loader.OpenJobData]. fork is the checkpoint that the run was forked from, or "" if the run stores its initial state
// or is not a fork.
func (l Loader) ExactTask(ctx context.Context, run *Run, jobFile, fork string) (t *step.Task, err error) {
	err = l.withPlaces(run, jobFile, func(l Loader, places []place) (err error) {
		t, err = l.first(places, func(l Loader, j *job.Job) (*step.Task, error) { return l.exactTask(ctx, run, j, fork) })
		return err
	})
	return t, err
}

func (l Loader) exactTask(ctx context.Context, run *Run, j *job.Job, fork string) (*step.Task, error) {
	from, err := l.forkedFrom(run, fork)
	if err != nil {
		return nil, err
	}
	l.Env.Parts = step.DataUseOf(run.Snapshot).Parts // a night has only some parts, and any table may have grown
	t, _, err := l.begin(ctx, j, Origin{From: from, Fork: fork})
	if err != nil {
		return nil, err
	}
	if err := run.CheckPreprocessing(t); err != nil {
		return t, err
	}
	if there := run.Snapshot.Trajectory; t.Trajectory != there {
		return t, inference.Incompatible(fmt.Errorf("%s belongs to the run with fingerprint %x, but its job with the local data has fingerprint %x: "+
			"the data, the numerics version or the initial state (--fork) differ", run.Path, there[:8], t.Trajectory[:8]))
	}
	return t, nil
}

// forkedFrom returns the initial state of a run, or nil if it is not a fork.
func (l Loader) forkedFrom(run *Run, fork string) (*checkpoint.Snapshot, error) {
	if fork == "" {
		return ForkStart(run.Checkpoints.Store, run.Snapshot.Trajectory)
	}
	source, err := l.OpenRun(fork)
	if err != nil {
		return nil, err
	}
	return source.Snapshot, nil
}
