package agent

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// frozenTask returns a task whose first layer is frozen.
func frozenTask(t *testing.T) *step.Task {
	frozen, small := nn.NewDense(200, "tanh"), nn.NewDense(8, "relu")
	frozen.Trainable, small.Trainable = false, false
	return changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.Numerics, j.Model = numerics.Newest, []job.Section{frozen, small, nn.NewDense(3, "softmax")}
	})
}

// signal is closed when a log has a text.
type signal struct {
	text string
	seen chan struct{}
}

func (s *signal) Write(b []byte) (int, error) {
	if s.text != "" && bytes.Contains(b, []byte(s.text)) { // a handler writes one line at a time
		s.text = ""
		close(s.seen)
	}
	return len(b), nil
}

func TestNodesGetFeaturesFromThoseThatHaveThem(t *testing.T) {
	t.Parallel()
	want := fitted(t, frozenTask(t))
	f := newCluster(t, frozenTask(t))
	ctx, leave := context.WithCancel(context.Background())
	a := f.config("a", "", 1)
	a.Stay = true
	f.start(ctx, a)
	b := f.config("b", f.awaitSeed(), 2)
	b.Task, b.Stay = frozenTask(t), true
	got := &signal{text: "copied cached features from a peer", seen: make(chan struct{})}
	b.Log = slog.New(slog.NewTextHandler(got, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f.start(ctx, b)
	f.dog.Await("the copy of the features", got.seen)
	leave()
	f.wg.Wait()
	for name, o := range f.out {
		if o.err != nil || o.Finished && o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
}
