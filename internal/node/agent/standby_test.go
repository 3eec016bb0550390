package agent

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// With one microbatch a step, a second node gains nothing on any network.
func TestAUselessNodeIsReadyOnStandbyAndGetsTheFinalState(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	task := changedTask(t, testjobs.Small, func(j *job.Job) {
		j.Batch, j.Epochs, j.MinNodes = job.Batch{Global: 8, Microbatch: 8}, 81, 2 // 2025 steps
	})
	f := newCluster(t, task)
	seen, release := context.WithCancel(t.Context()) // steps are slow until a node on standby has been seen
	defer release()
	var once sync.Once
	config := func(name string) Config {
		c := f.config(name, "", 2)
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
			told := askStatus(t, s.GRPC)
			if told.View == "" || told.Progress.World != 1 { // the other node has not begun its view
				return
			}
			once.Do(func() {
				if told.State != "standby" || told.Members[0].Role != "coordinator" || told.Members[0].Self || !told.Others[0].Self {
					t.Errorf("the status on standby: %s, members %+v, others %+v", told.State, told.Members, told.Others)
				}
				if m := s.Others[i]; !c.Health.Ready() || m.Role != "standby" || m.MaxLag < 5 || s.Speedup == nil {
					t.Errorf("on standby: ready %v, %+v, speedup %+v", c.Health.Ready(), m, s.Speedup)
				}
				release()
			})
		}
		return c
	}
	f.run(t.Context(), config("a"), config("b"))
	if seen.Err() == nil || !f.reported("using all nodes would pay off with more than 1 microbatch") {
		t.Errorf("no node was on standby for want of microbatches: %q", f.events)
	}
	f.checkFinished(fitted(t, task))
}
