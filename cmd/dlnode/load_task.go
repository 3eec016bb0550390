package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/interrupt"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
)

// loadJob reads a job file. Its errors are usage errors.
func loadJob(path string) (*job.Job, error) {
	j, err := job.Load(path)
	if err == nil {
		if wrong := bucket.CheckPath(j.Checkpoint.Dir); wrong != nil {
			err = fmt.Errorf("%s: checkpoint.dir: %w", path, wrong)
		}
	}
	if err != nil && !isJobFile(path) {
		if _, missing := os.Stat(path); missing == nil {
			err = fmt.Errorf("%w\nIf this is a dataset, create a job file for it with: dlnode init %s", err, path)
		}
	}
	return j, exit(codeUsage, err)
}

// loader returns a loader that prints its progress and its remarks, and also finds checkpoints in buckets.
func (m *Main) loader(env dataset.Env, c uploads) startup.Loader {
	meter := m.newMeter()
	env.Progress = meter.show
	l := startup.Loader{Env: env, Opened: meter.end, Find: m.findRunCheckpoints}
	l.Notify = func(text string) { m.notef("%s", text) }
	if c.objects != nil {
		l.Remote = func(ctx context.Context) (*checkpoint.Store, func() error, error) { return bucketStore(ctx, c.objects) }
	}
	return l
}

// openTask opens the data of a job and builds its model, for commands that don't train.
func (m *Main) openTask(ctx context.Context, j *job.Job, env dataset.Env) (*step.Task, error) {
	t, err := m.loader(env, uploads{}).TaskWithoutWeights(ctx, new(*j), nil) // j stays as in its file
	return t, loadError(ctx, err)
}

// inherited returns the dataset of a SPEC argument as a run reads it, and the preprocessing that it takes from a pretrained model or its
// weights, or nil.
func (m *Main) inherited(ctx context.Context, arg string, spec dataset.Spec) (dataset.Spec, *dataset.Preprocessing, error) {
	if !isJobFile(arg) {
		return spec, nil, nil
	}
	j, err := loadJob(arg)
	if err != nil {
		return nil, nil, err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	if j.Pretrained == nil {
		fitted, err := m.loader(m.dataEnv(), uploads{}).Inherited(ctx, j)
		return spec, fitted, loadError(ctx, err)
	}
	t, err := m.openTask(ctx, j, m.dataEnv())
	if err != nil {
		return nil, nil, err
	}
	return t.Job.Data.(dataset.Spec), dataset.PreprocessingOf(t.Train.Info()), dataset.Close(t.Train, t.Test)
}

// loadError gives an error of package startup its exit code.
func loadError(ctx context.Context, err error) error {
	switch {
	case errors.As(err, new(*agent.ConfigError)), errors.As(err, new(locate.AmbiguousError)):
		return exit(codeUsage, err)
	case errors.As(err, new(startup.DataError)):
		return dataError(ctx, err)
	case errors.As(err, new(startup.StateError)):
		return exit(codeData, err)
	}
	return err
}

// dataError gives an error in reading data its exit code, unless the user has interrupted it.
func dataError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w while reading the data; it will be read again at the next start", errInterrupted)
	}
	return exit(codeData, err)
}

// interruptible returns a context that Ctrl-C and SIGTERM end, so that the command can remove
// what is half written. The second Ctrl-C ends the process at once.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := untilInterrupted(ctx)
	context.AfterFunc(ctx, cancel)
	return ctx, cancel
}

// untilInterrupted returns a context that Ctrl-C and SIGTERM end. Further signals do nothing until
// cancel is called.
func untilInterrupted(ctx context.Context) (_ context.Context, cancel context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	stop := interrupt.Watch(func(s os.Signal) { end(fmt.Errorf("%v signal received", s)) }, os.Interrupt, syscall.SIGTERM)
	return ctx, func() { end(nil); stop() }
}
