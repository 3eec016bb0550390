package step

import (
	"fmt"
	"math"
)

// allotment is how an engine divides its memory. Threads without a worker help the others, which costs little, while recomputing
// activations costs up to half as much again. So an engine first gives up workers, then fusing, and recomputes only if a single one doesn't
// fit. With int8, half of what the workers leave may hold quantized copies of the frozen weights. None of this affects a result.
type allotment struct {
	workers   int
	fusion    fusion
	workspace int    // the most bytes of each worker's workspace
	quantized int    // the most bytes of quantized weights
	note      string // for users, if memory limits the speed
}

// allot divides the memory that spare returns: what the process may allocate beyond its data and its state.
func (t *Task) allot(threads, nodes int, spare func() int64) allotment {
	m, f := t.Memory(), t.fusion()
	if int64(threads)*m.Worker+int64(t.Trained.QuantizedBytes()) <= programBytes/4 { // the estimate of the program has room for that
		return allotment{workers: threads, fusion: f, workspace: math.MaxInt, quantized: math.MaxInt}
	}
	_, training := t.besideWorkers(nodes)
	toCome := programBytes + max(training, m.Total(0)) - m.State - m.Start + t.Backbone.Memory(t.Model.TargetLen())
	room := max(0, spare()-toCome)
	if room < m.Worker {
		f, m.Worker = fusion{}, t.workerBytes(fusion{})
	}
	_, workspace := t.workspaceBytes(f)
	useful := t.usefulWorkers(threads) // as in Resident; validation would fill further workers
	workers := max(1, min(int64(useful), room/m.Worker))
	a := allotment{workers: int(workers), fusion: f, workspace: int(min(room/workers-(m.Worker-workspace), workspace, math.MaxInt))}
	a.quantized = int(max(0, room-workers*m.Worker) / 2)
	const short = "%.2f GB of memory are left for microbatches, and a long one needs %.2f GB: "
	left, each := float64(room)/1e9, float64(m.Worker)/1e9
	switch {
	case room < m.Worker && t.leastWorker() < m.Worker:
		a.note = fmt.Sprintf(short+"computing one at a time, and recomputing the activations that don't fit", left, each)
	case a.workers < useful:
		a.note = fmt.Sprintf(short+"computing %d at a time on %d threads", left, each, a.workers, threads)
	}
	return a
}

// usefulWorkers returns how many of some threads get units of an update. If the task can fuse, each gets at least two.
func (t *Task) usefulWorkers(threads int) int {
	units := UpdateUnits(t, 0)
	if t.fusion().microbatches > 0 {
		units /= 2
	}
	return min(threads, units)
}
