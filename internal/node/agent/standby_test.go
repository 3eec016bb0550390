package agent

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// With one microbatch a step, a second node gains nothing on any network.
func TestAUselessNodeIsReadyOnStandbyAndGetsTheFinalState(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	j, train, test, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	j.Batch, j.Epochs, j.MinNodes = job.Batch{Global: 8, Microbatch: 8}, 1+2000*8/train.Len(), 2
	task, err := step.NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	f := newCluster(t, task)
	seen, release := context.WithCancel(t.Context()) // steps are slow until a node on standby has been seen
	defer release()
	var once sync.Once
	config := func(name, join string) Config {
		c := f.config(name, join, 2)
		c.NoStandby, c.Health = false, NewHealth()
		c.brake = func(ctx context.Context, _ uint64) {
			select {
			case <-time.After(30 * time.Millisecond):
			case <-seen.Done():
			case <-ctx.Done():
			}
		}
		c.Status = func(s *report.Status) {
			copied := slices.ContainsFunc(s.Events, func(e report.Event) bool { return e.Kind == "recent" })
			i := slices.IndexFunc(s.Others, func(m report.MemberStatus) bool { return m.Self && m.Lag > 0 })
			if s.State != "standby" || i < 0 || longtest.Enabled() && !copied {
				return
			}
			once.Do(func() {
				if m := s.Others[i]; !c.Health.Ready() || m.Role != "standby" || m.MaxLag < 5 || s.Speedup == nil {
					t.Errorf("on standby: ready %v, %+v, speedup %+v", c.Health.Ready(), m, s.Speedup)
				}
				release()
			})
		}
		return c
	}
	f.start(t.Context(), config("a", ""))
	f.start(t.Context(), config("b", <-f.seed))
	f.wg.Wait()
	if seen.Err() == nil || !f.reported("using all nodes would pay off with more than 1 microbatch") {
		t.Errorf("no node was on standby for want of microbatches: %q", f.events)
	}
	want := fitted(t, task)
	for name, o := range f.out {
		if o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
}
