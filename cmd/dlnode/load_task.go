package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// loadJob reads a job file. Its errors are usage errors.
func loadJob(path string) (*job.Job, error) {
	j, err := job.Load(path)
	if err == nil && j.Data == nil {
		err = j.Blame("data", errors.New("none is only for Go programs that provide the samples; name a dataset"))
	}
	if err == nil {
		if wrong := bucket.CheckPath(j.Checkpoint.Dir); wrong != nil {
			err = fmt.Errorf("%s: checkpoint.dir: %w", path, wrong)
		}
	}
	if err != nil && !draft.IsJobFile(path) {
		if _, statErr := os.Stat(path); statErr == nil {
			err = fmt.Errorf("%w\nIf this is a dataset, create a job file for it with: %s", err, advice.Dlnode("init", path))
		}
	}
	return j, exit(codeUsage, err)
}

// loader returns a loader that prints its progress and remarks, and also finds checkpoints in buckets.
func (m *Main) loader() run.Loader {
	return run.Loader{Env: m.dataEnv(), Opened: m.meter.end, Find: m.findRun, ReadJob: loadJob, Notify: m.Remark}
}

// openTask opens the data of a job and builds its model, for commands that don't train.
func (m *Main) openTask(ctx context.Context, j *job.Job, env dataset.Env) (*step.Task, error) {
	l := m.loader()
	l.Env = env
	t, err := l.TaskWithoutWeights(ctx, new(*j), nil) // j stays as in its file
	return t, loadError(ctx, err)
}

// localTask is openTask without the network.
func (m *Main) localTask(ctx context.Context, j *job.Job) (*step.Task, error) {
	env := m.dataEnv()
	env.Offline = true
	return m.openTask(ctx, j, env)
}

// shapesTask is like localTask, for uses that need only the shapes of the data. Those of built-in datasets are known
// without a download.
func (m *Main) shapesTask(ctx context.Context, j *job.Job) (*step.Task, error) {
	t, err := m.localTask(ctx, j)
	if spec, ok := j.Data.(dataset.Spec); ok && errors.Is(err, dataset.ErrOffline) {
		if d, ok := dataset.Blank(spec); ok {
			t, err = step.NewTask(j, d, nil)
		}
	}
	return t, exit(codeUsage, err)
}
