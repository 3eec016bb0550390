package step

import (
	"fmt"
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

// Package sim tests the same jobs on several nodes.
func TestFusingChangesNoBit(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for _, name := range testjobs.FusedJobs {
		j, data, err := testjobs.Fused(name)
		task := must(NewTask(must(j, err)(t), data, nil))(t)
		if task.fusion().microbatches != mostFused {
			t.Fatalf("%s fuses %+v", name, task.fusion())
		}
		var want string
		for _, c := range []struct {
			threads int
			allotment
		}{
			{1, allotment{workers: 1, workspace: math.MaxInt}},
			{1, allotment{workers: 1, workspace: math.MaxInt, fusion: task.fusion()}},
			{1, allotment{workers: 1, workspace: 0, fusion: fusion{3, 1000}}},
			{3, allotment{workers: 1, workspace: math.MaxInt, fusion: fusion{8, 45}}},
			{3, allotment{workers: 3, workspace: math.MaxInt, fusion: task.fusion()}},
		} {
			r := soloOn(newPool(newEngine(task, c.threads, c.allotment), team.Config{Threads: c.threads, CPUs: c.threads, LeastCost: 1}), task.Start())
			t.Cleanup(r.Close)
			got := fmt.Sprintf("%x", must(r.fit(t.Context(), nil))(t).State)
			if want == "" {
				want = got
			}
			if got != want {
				t.Errorf("%s with %+v ends in %s, and in %s without fusing", name, c, got, want)
			}
		}
	}
}

func TestAPassHasAsManyMicrobatchesAsFit(t *testing.T) {
	t.Parallel()
	j, data, err := testjobs.Fused("dropout") // 16 microbatches of 10 to 12 tokens
	task := must(NewTask(must(j, err)(t), data, nil))(t)
	for f, want := range map[fusion]int{{}: 1, {8, 1000}: 8, {8, 25}: 2, {3, 1000}: 3} {
		e, s := newEngine(task, 1, allotment{workers: 1, workspace: math.MaxInt, fusion: f}), task.Start()
		w, a, most := e.workers[0], NextAttempt(task, s), 0
		e.begin(a, shard.Range{Hi: 16}, nil)
		for unit := range 16 {
			most = max(most, must(w.take(a, unit, f.microbatches, s.params, microbatch{}))(t))
		}
		if most != want {
			t.Errorf("with %+v, a pass has up to %d microbatches, want %d", f, most, want)
		}
	}
}
