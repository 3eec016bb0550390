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

// A node that is short of memory lets fewer microbatches compute at a time, however many threads it has.
func TestThreadsDoNotTakeTheMemoryOfAShare(t *testing.T) {
	t.Parallel()
	const threads = 64
	layers, program := recomputableTask(t), must(openTraced(t, testjobs.Traced{Coupled: true, Epochs: 1}))(t)
	nodes := layers.HeldUnits()
	_, training := layers.besideWorkers(nodes)
	m := layers.Memory()
	forOne := programBytes + training - m.State - m.Start + 2*m.Worker - 1
	if a := layers.trainer.allot(layers, threads, nodes, func() int64 { return forOne }); a.concurrent != 1 {
		t.Errorf("layers: %d workers compute at a time in the memory of one", a.concurrent)
	}
	nodes = program.HeldUnits()
	forOne = program.ShareResident(1, nodes) - program.StateBytes()
	if a := program.trainer.allot(program, threads, nodes, func() int64 { return forOne }); a.concurrent != 1 {
		t.Errorf("program: %d workers compute at a time in the memory of one", a.concurrent)
	}
	if a := program.trainer.allot(program, threads, nodes, func() int64 { return 1 << 40 }); a.concurrent != a.workers {
		t.Errorf("program: %d of %d workers compute at a time in ample memory", a.concurrent, a.workers)
	}
}
