package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/train"
)

// startupGrace is how long a stop waits for a node that is still starting.
const startupGrace = 5 * time.Second

// runUnlessStarting returns the result of run. If ctx ends and the node is still not ready after startupGrace, it returns
// errInterrupted instead, and the process must exit. Reading, hashing and quantizing a large model can take minutes and can't be
// canceled, but such a node has nothing to save.
func runUnlessStarting(ctx context.Context, r runner.Reporter, run func(runner.Reporter) (runner.Result, error)) (runner.Result, error) {
	var result runner.Result
	var err error
	watched, ended := &startupReporter{Reporter: r}, make(chan struct{})
	go func() {
		defer close(ended)
		result, err = run(watched)
	}()
	select {
	case <-ended:
		return result, err
	case <-ctx.Done():
	}
	select {
	case <-ended:
	case <-time.After(startupGrace):
		if !watched.started.Load() {
			_ = r.Close() // the user needs to see the stop, not this error
			return runner.Result{}, errInterrupted
		}
		<-ended
	}
	return result, err
}

// startupReporter records whether a node has started.
type startupReporter struct {
	runner.Reporter
	started atomic.Bool
}

func (r *startupReporter) Line(l train.Line) {
	if l.Ready != nil {
		r.started.Store(true)
	}
	r.Reporter.Line(l)
}
