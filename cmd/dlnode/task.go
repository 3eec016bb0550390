package main

import (
	"context"
	"fmt"
	"os"
	"syscall"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/interrupt"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// loadJob reads a job file. Its errors are errors of use.
func loadJob(path string) (*job.Job, error) {
	j, err := job.Load(path)
	if err == nil {
		if wrong := bucket.CheckPath(j.Checkpoint.Dir); wrong != nil {
			err = fmt.Errorf("%s: checkpoint.dir: %w", path, wrong)
		}
	}
	if err != nil && !isJobFile(path) {
		if _, missing := os.Stat(path); missing == nil {
			err = fmt.Errorf("%w\nIf these are data, this writes a job for them: dlnode init %s", err, path)
		}
	}
	return j, exit(codeUsage, err)
}

// task opens the data of a job, fetching them if needed, and builds the model, for training. The state is that
// of the checkpoint from; if from is nil, that of the job's weights, or the initial one. Errors have their exit codes.
func (m *Main) task(ctx context.Context, j *job.Job, from *checkpoint.Snapshot, env dataset.Env) (*train.Task, error) {
	t, err := m.plainTask(ctx, j, from, env)
	if err == nil && t.LacksWeights() {
		return m.loadWeights(t)
	}
	if err == nil && j.Weights != nil && j.Weights.From != "" {
		fmt.Fprintf(m.Stderr, "dlnode: the run has its starting state already; weights.from, %s, is not read\n", j.Weights.From)
	}
	return t, err
}

// plainTask is task without the job's weights.
func (m *Main) plainTask(ctx context.Context, j *job.Job, from *checkpoint.Snapshot, env dataset.Env) (*train.Task, error) {
	meter := newMeter(m.Stderr)
	defer meter.end()
	env.Progress = meter.show
	data, test, err := train.OpenData(ctx, j, env)
	if err != nil {
		return nil, dataError(ctx, err)
	}
	var t *train.Task
	if from == nil {
		t, err = train.NewTask(j, data, test)
	} else {
		t, err = train.Fork(j, data, test, from)
	}
	return t, exit(codeUsage, err)
}

// openTask is task for commands that don't train.
func (m *Main) openTask(ctx context.Context, j *job.Job) (*train.Task, error) {
	return m.plainTask(ctx, j, nil, m.dataEnv())
}

// dataError gives an error in reading data its exit code, unless the user has interrupted it.
func dataError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w while reading the data; the next start reads them again", errInterrupted)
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
