package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/train"
)

// silentReporter ignores the calls that runUnlessStarting makes.
type silentReporter struct{ runner.Reporter }

func (silentReporter) Line(train.Line) {}
func (silentReporter) Close() error    { return nil }

func TestAStopWaitsOnlyForANodeThatHasStarted(t *testing.T) {
	t.Parallel()
	for started, want := range map[bool]error{false: errInterrupted, true: runner.ErrLeft} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			_, err := runUnlessStarting(ctx, silentReporter{}, func(r runner.Reporter) (runner.Result, error) {
				if started {
					r.Line(train.Line{Ready: &train.Ready{}})
				}
				stop()
				time.Sleep(time.Hour)
				return runner.Result{}, runner.ErrLeft
			})
			if !errors.Is(err, want) {
				t.Errorf("started %v: got %v, want %v", started, err, want)
			}
			time.Sleep(2 * time.Hour) // of the fake clock, until the node has ended
		})
	}
}
