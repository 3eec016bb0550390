package dispatch

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/train/report"
)

func TestACallEndsOnceTheOthersContinueWithoutItsSilentMachine(t *testing.T) {
	t.Parallel()
	inView := func(generation uint64) host.Report {
		return host.Report{State: host.State{Phase: host.Running, Progress: &report.Progress{Generation: generation}}}
	}
	var frozen, other presence
	start := time.Now()
	frozen.hear(start, inView(1))
	hanging := frozen.guard(func(ctx context.Context, _ pipe.Request) ([]byte, error) {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	})
	for _, c := range []struct {
		silence    time.Duration
		generation uint64
		want       bool
	}{{time.Minute, 1, false}, {pollInterval, 2, false}, {leftBehindAfter, 2, true}} {
		other.hear(start.Add(c.silence), inView(c.generation))
		frozen.compare(&other)
		if frozen.isLeftBehind() != c.want {
			t.Fatalf("%+v: it is left behind: %t", c, !c.want)
		}
	}
	if _, err := hanging(t.Context(), pipe.Request{}); !errors.Is(err, pipe.ErrLost) {
		t.Errorf("got the error %v", err)
	}
	frozen.hear(start.Add(time.Minute), inView(1))
	if frozen.isLeftBehind() {
		t.Error("a machine that answers again is still left behind")
	}
}
