package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

// The engine has memory for two microbatches, or for three that recompute activations. Each share is computed as a
// batch of its own, as on standby.
func TestTheMemoryOfAnEngineFollowsItsShare(t *testing.T) {
	t.Parallel()
	task := recomputableTask(t)
	m, s := task.Memory(), task.Start()
	room := max(2*m.Worker, 3*task.recomputingWorkerBytes())
	_, training := task.besideWorkers(2)
	spare := programBytes + training - m.State - m.Start + room
	short := NewPool(newEngine(task, 1, task.trainer.allot(task, 1, 2, func() int64 { return spare })))
	defer short.Close()
	ample := NewPool(NewEngine(task, 1))
	defer ample.Close()
	sumOf := func(p *Pool, units, machineUnits int) []float64 {
		a := NextAttempt(task, s)
		a.MachineUnits = machineUnits
		return must(p.computeAndWait(t.Context(), a, shard.Range{Hi: units}, s.params))(t).Grad.Memory()
	}
	for _, c := range []struct {
		units, machineUnits int
		recomputes          bool
	}{{2, 2, false}, {3, 3, true}, {1, 1, false}, {1, 3, true}, {2, 2, false}} {
		isSame := slices.Equal(sumOf(short, c.units, c.machineUnits), sumOf(ample, c.units, 0))
		used := engineBytes(short.engine) - m.Sum
		recomputes := short.engine.workers[0].ws.Bytes() < ample.engine.workers[0].ws.Bytes()
		if allowed := room * int64(c.units) / int64(c.machineUnits); !isSame || used > allowed {
			t.Errorf("%+v: %d of %d bytes are used; same sum: %t", c, used, allowed, isSame)
		}
		if recomputes != c.recomputes {
			t.Errorf("%+v: it recomputes: %t", c, recomputes)
		}
	}
}

func TestAShareNeedsLessMemoryThanAWholeBatch(t *testing.T) {
	t.Parallel()
	for name, task := range map[string]*Task{
		"layers":  recomputableTask(t),
		"program": must(openTraced(t, testjobs.Traced{Coupled: true, Epochs: 1}))(t),
	} {
		if got, want := task.ShareResident(1, 1), task.Resident(1, 1); got != want {
			t.Errorf("%s: the share of a single node needs %d bytes, want %d", name, got, want)
		}
		if share, whole := task.ShareResident(1, 3), task.Resident(1, 3); share >= whole {
			t.Errorf("%s: a third of a batch needs %d bytes, and all of it %d", name, share, whole)
		}
	}
}
