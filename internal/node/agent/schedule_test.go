package agent

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

func TestEveryScheduleGivesTheModelOfOneProcess(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	for _, c := range []struct {
		asked []allreduce.Algorithm // by each node
		used  string
	}{
		{[]allreduce.Algorithm{allreduce.Ring, allreduce.Ring, allreduce.Ring}, "ring"},
		{[]allreduce.Algorithm{allreduce.Auto, allreduce.Direct, allreduce.Exchange}, "ring"},
		{[]allreduce.Algorithm{allreduce.Auto, allreduce.Auto, allreduce.Binomial, allreduce.Auto}, "binomial"},
	} {
		t.Run(fmt.Sprint(c.asked), func(t *testing.T) {
			t.Parallel()
			f, seed := newCluster(t, task), ""
			shown := make([]atomic.Bool, len(c.asked))
			for i, a := range c.asked {
				cfg := f.config(fmt.Sprint(i), seed, len(c.asked))
				cfg.AllReduce, cfg.Threads = a, 1
				named := notify.NewSignal() // the status names a schedule
				cfg.Status = func(s *report.Status) {
					shown[i].CompareAndSwap(false, s.AllReduce == c.used)
					if s.AllReduce != "" {
						named.Send()
					}
				}
				cfg.brake = func(ctx context.Context, completed uint64) { // the run must outlast a status
					if completed > 0 && !shown[i].Load() {
						notify.Wait(ctx, named, 0)
					}
				}
				f.start(t.Context(), cfg)
				if i == 0 {
					seed = f.awaitSeed()
				}
			}
			f.wg.Wait()
			for i := range c.asked {
				if o := f.out[fmt.Sprint(i)]; o.err != nil || o.StateSHA256 != want {
					t.Errorf("node %d has the state %s (%v), want %s", i, o.StateSHA256, o.err, want)
				}
				if !shown[i].Load() {
					t.Errorf("the status of node %d never showed %s", i, c.used)
				}
			}
		})
	}
}

func TestANodeSaysThatItsGroupCannotUseItsSchedule(t *testing.T) {
	var log strings.Builder
	a := &agent{log: slog.New(slog.NewTextHandler(&log, nil))}
	a.cfg.AllReduce = allreduce.Binomial
	for _, c := range []struct{ world, warnings int }{{1, 0}, {2, 1}, {3, 1}, {4, 1}, {3, 2}} {
		a.checkSchedule(allreduce.Config{World: c.world})
		if got := strings.Count(log.String(), "cannot use the binomial all-reduce"); got != c.warnings {
			t.Fatalf("%d nodes: got %d warnings, want %d:\n%s", c.world, got, c.warnings, &log)
		}
	}
}
