package main

import (
	"context"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/digits"
	"github.com/dlnode/dlnode/job"
)

// demoPatience is how long the demo waits for the next part of MNIST. Other commands wait for minutes, since they have no substitute.
const demoPatience = 8 * time.Second

// demoDigits is the number of training images that the demo draws: as many as MNIST has. Short tests reduce it.
var demoDigits = 60_000

// chooseDigits downloads MNIST for the built-in job. If that fails or stalls, it draws as many digits into dir, and makes them the
// job's data.
func (cmd *demoCommand) chooseDigits(ctx context.Context, j *job.Job, dir string) (err error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	failure := unlessStalled(ctx, cmd.dataEnv(), demoPatience, func(ctx context.Context, env dataset.Env) error {
		_, err := dataset.Get(ctx, j.Data.Kind(), env)
		return err
	})
	if failure == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	cmd.stderr.messagef("%v\n", failure)
	cmd.stdout.lines("MNIST cannot be downloaded: training on synthetic digits instead ('dlnode data get mnist' tries for longer)")
	j.Name = "synthetic-digits"
	if j.Data, err = digits.Write(dir, demoDigits, demoDigits/6); err != nil {
		return fmt.Errorf("drawing digits: %w", err)
	}
	return ctx.Err()
}

// unlessStalled calls download, and cancels it when it has reported no data for the duration patience.
func unlessStalled(ctx context.Context, env dataset.Env, patience time.Duration, download func(context.Context, dataset.Env) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(patience, func() { cancel(fmt.Errorf("no progress for %v", patience)) })
	defer watchdog.Stop()
	show := env.Progress
	env.Progress = func(p dataset.Progress) {
		if p.Done > 0 { // 0 only announces another source
			watchdog.Reset(patience)
		}
		show(p)
	}
	return download(ctx, env)
}
