package step

import (
	"cmp"
	"fmt"
	"math/bits"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
)

// LargeState is the size in bytes above which a node keeps no second copy of its state, and pauses training instead: see package replica.
const LargeState = 192 << 20

// Memory is the memory that training allocates on a node, in bytes, excluding the dataset and the program itself. For P parameters in the
// state and an optimizer with k state vectors, of which the average of use_ema is one:
//
//	State   4·P·(1+k)   parameters and optimizer state, plus 4·P for the best weights if the job restores them;
//	                    twice as much with periods
//	Start   4·P         initial parameters, except random ones of a large state; the optimizer state that a fork inherits; 2 or 4 bytes for
//	                    each frozen parameter outside the state; with a frozen backbone, up to 1 GiB of cached features
//	Copy    as State    for checkpoints and rollbacks; 0 for a large state, one of more than 192 MiB
//	Sum     8·P         the fixed-point gradient sum
//	Mean    4·P         the mean gradient, which arrives while workers still compute
//	Worker  4·P         per thread that gets microbatches: a gradient, plus the activations of a long microbatch and the samples of
//	                    two. With sync 8·P, and with local steps 12·P, or 16·P if a virtual worker has several microbatches in a step.
//	                    A worker that fuses has the vectors and the samples of up to eight microbatches. With
//	                    synchronized batch normalization, there is a worker for each microbatch, on any threads
//	Paused              the passes of a program that wait at an exchange, if the node computes the whole batch
//
// A sparse table counts in the P of State, Start and Copy only. Start also has the checksums of its rows, and the sums
// of the most rows that a step can use.
//
// While a node copies a small state, the donor keeps one more Copy, and up to eight members keep log entries: at most three times State or
// 64 MiB, whichever is more, as far as memory allows. Fit needs no Mean.
type Memory struct {
	State, Start, Copy, Sum, Mean, Worker, Paused int64

	Lockstep int // the number of workers that a job with exchanges needs on any threads; 0 for other jobs
}

// StateBytes returns the largest size of a state of the task.
func (t *Task) StateBytes() int64 {
	vectors := int64(1)
	if es := t.Job.EarlyStopping; es != nil && es.RestoreBest {
		vectors++
	}
	size := 4*int64(t.ParamsLen())*vectors + t.slotBytes()
	if t.HasPeriods() {
		return 2 * size
	}
	return size
}

// slotBytes returns the size of the optimizer state.
func (t *Task) slotBytes() int64 {
	sparse := int64(t.ParamsLen() - t.DenseLen())
	vectors, length := t.trainer.slotShape(t)
	return 4 * (int64(vectors)*int64(length) + sparse*int64(len(t.tableSlots())))
}

// Memory returns the memory that training allocates on a node.
func (t *Task) Memory() Memory {
	p, sum := int64(t.ParamsLen()), int64(SumLen(t))
	m := Memory{State: t.StateBytes(), Start: t.Backbone.Memory(t.Model.TargetLen()) + t.HeldBytes(), Sum: 8 * sum, Mean: 4 * sum}
	if !t.redrawsStart() {
		m.Start += 4 * p
	}
	m.Start += t.trainer.nodeBytes(t)
	var checksums int64
	for _, table := range t.tables() {
		checksums += 4 * int64(table.Shape[0])
	}
	if m.State <= LargeState {
		m.Copy = m.State + checksums
	}
	m.Start += checksums + t.rowSumBytes() + t.exchangeBytes()
	m.Paused = t.trainer.pausedBytes()
	m.Worker, m.Lockstep = t.workerBytes(t.fusion()), t.trainer.lockstepWorkers(t)
	return m
}

// workerBytes returns the memory of a worker that recomputes nothing.
func (t *Task) workerBytes(f fusion) int64 {
	_, workspace := t.workspaceBytes(f)
	return t.gradientBytes(f) + t.sampleBytes(f) + workspace
}

// gradientBytes returns the memory of the vectors in a worker's slots.
func (t *Task) gradientBytes(f fusion) int64 {
	result, gradient, second := t.virtualLengths()
	vectors := 4 * int64(t.GradientLen()+result+gradient+second)
	return int64(max(1, f.microbatches))*vectors + t.virtualRowBytes()
}

// sampleBytes returns the memory of a worker's samples: those in its slots, those that are prefetched, and those of a fused pass.
func (t *Task) sampleBytes(f fusion) int64 {
	return int64(max(1, f.microbatches)+1+f.microbatches) * newSamples(t).bytes()
}

// HeapBytes returns the size of the vectors that the task itself has allocated. Unlike Memory.Start, it includes an initial optimizer
// state of zeros, whose pages use no memory, and excludes the features that are yet to be cached.
func (t *Task) HeapBytes() int64 {
	floats := 0
	if t.Backbone != nil {
		floats = len(t.Backbone.Params)
	}
	if t.start != nil {
		floats += len(t.start.params)
		for _, v := range t.start.slots {
			floats += len(v)
		}
	}
	return 4*int64(floats) + t.HeldBytes()
}

// workspaceBytes returns the memory of a worker's workspace if it recomputes all activations that it can, and if it recomputes none
// for passes of the planned length.
func (t *Task) workspaceBytes(f fusion) (least, most int64) { return t.trainer.workspaceBytes(t, f) }

// leastWorkerBytes returns the memory of the fewest workers, if they recompute all activations that they can.
func (t *Task) leastWorkerBytes() int64 { return int64(t.leastWorkers()) * t.recomputingWorkerBytes() }

// recomputingWorkerBytes returns the memory of one such worker.
func (t *Task) recomputingWorkerBytes() int64 {
	least, most := t.workspaceBytes(fusion{})
	return t.workerBytes(fusion{}) - most + least
}

// Total returns the total for a node with the given number of threads. With 0, it excludes the workers.
func (m Memory) Total(threads int) int64 {
	workers := threads
	if threads > 0 && m.Lockstep > 0 {
		workers = m.Lockstep
	}
	return m.State + m.Start + m.Copy + m.Sum + m.Mean + m.Paused + int64(workers)*m.Worker
}

// programBytes is the memory of a node with a tiny job, and the garbage of a small heap. Such a node allocates 22 MB.
// The rest has room for its whole executable, since the kernel decides how much of that is resident: often 47 MB.
const programBytes = 80 << 20

// linkBytes is the memory of the buffers of a busy link, in gRPC and in the kernel. maxBusyLinks of them are full at a time.
const linkBytes, maxBusyLinks = 8 << 20, 8

// Resident returns the peak memory of a process that is one of some nodes, excluding the dataset. It differs from Memory.Total because pages
// use no memory until they are written. It is safe as a limit: a node may get all of a step, since the others may be slow or fail.
func (t *Task) Resident(threads, nodes int) int64 {
	return t.resident(nodes, int64(t.usefulWorkers(threads))*t.Memory().Worker+int64(t.Trained.QuantizedBytes()))
}

// LeastResident is Resident for a process that has no memory to spare, with any number of threads: see allotment.
func (t *Task) LeastResident(nodes int) int64 { return t.resident(nodes, t.leastWorkerBytes()) }

// A MemoryPlan is how a node will divide the memory that is spare now.
type MemoryPlan struct {
	task    *Task
	workers int64 // the bytes of all workers, and of the quantized weights that they share
}

// PlanMemory returns the plan that [NewNodeEngine] makes with the same arguments, for a process that has no state yet.
func (t *Task) PlanMemory(threads, nodes int, observers int64) MemoryPlan {
	return t.planMemory(threads, nodes, memlimit.SpareBeside(observers))
}

func (t *Task) planMemory(threads, nodes int, spare int64) MemoryPlan {
	a := t.trainer.allot(t, threads, nodes, func() int64 { return spare - t.StateBytes() })
	least, most := t.workspaceBytes(a.fusion)
	worker := t.workerBytes(a.fusion) - most + max(least, min(most, int64(a.workspace)))
	workers := int64(min(a.workers, t.usefulWorkers(threads)))
	return MemoryPlan{t, workers*worker + int64(min(a.quantized, t.Trained.QuantizedBytes()))}
}

// Resident is [Task.Resident] for a process that follows the plan.
func (p MemoryPlan) Resident(nodes int) int64 { return p.task.resident(nodes, p.workers) }

// resident is Resident for workers that take the given bytes together.
func (t *Task) resident(nodes int, workers int64) int64 {
	loading, training := t.besideWorkers(nodes)
	heap := max(loading, training+workers)
	if heap > LargeState {
		heap += memlimit.Garbage(heap)
	}
	return programBytes + heap
}

// besideWorkers returns the peak memory of a process before it has workers, and that beside its workers.
func (t *Task) besideWorkers(nodes int) (loading, training int64) {
	m, units, sum := t.Memory(), MostUnits(t), int64(SumLen(t))
	loading = 2*m.State + m.Start // a checkpoint, or the state of another node, beside the own
	switch {
	case nodes > 1:
		cluster := 8*sum*int64(nodes-1)/int64(nodes) + // summands of other nodes that arrive before this node's are complete
			min(12*sum, linkBytes*int64(min(nodes-1, maxBusyLinks))) +
			m.Copy + min(m.Copy, m.Mean) + // for a learner: the state, and one log entry
			t.exchangedRowBytes(nodes)
		return loading, max(loading, m.Total(0)+cluster)
	case !t.scheme.sumsInPlace():
	case units == 1: // see Engine.resetSum and Engine.collect
		m.Sum, m.Mean = 0, 0
	case t.sumsInFloat32():
		m.Sum, m.Mean = m.Sum/2, 0
	default:
		m.Mean = 0
	}
	if m.State > LargeState { // see TakeSnapshot: only the weights are held twice, beside the initial ones
		loading = min(loading, m.State+m.Start+8*int64(t.ParamsLen()))
	}
	return loading, m.Total(0)
}

// EpochCopyBytes returns the memory of the vectors that a node copies for observers of epochs, which Resident excludes.
func (t *Task) EpochCopyBytes(gradients bool) int64 {
	vectors := int64(1)
	if es := t.Job.EarlyStopping; es != nil && es.RestoreBest {
		vectors++
	}
	bytes := 4 * vectors * int64(t.ParamsLen())
	if gradients { // in EpochGradient and in EpochMemory
		bytes += 2 * 4 * int64(t.DenseLen())
	}
	return bytes
}

// EpochPredictorBytes returns the memory that EpochState.Predictor uses on some threads, which Resident excludes.
func (t *Task) EpochPredictorBytes(threads int) int64 {
	if t.Program != nil { // it cannot predict
		return 0
	}
	whole, copied := t.Task, 4*int64(t.Model.NumParams()) // see task.Task.Runnable
	if t.Backbone == nil {
		whole.Model, copied = t.Trained, 0
	}
	info := t.Train.Info()
	return copied + inference.BesideTraining(&whole, nil).WorkingBytes(threads, cmp.Or(info.Longest, info.InputLen()))
}

// sumsInFloat32 reports whether a single node can use exact.Sum.ResetDirect in every step.
func (t *Task) sumsInFloat32() bool {
	direct := func(step uint64) bool {
		terms := t.Plan.Microbatches(step)
		return terms == 1 || terms == 2 && bits.OnesCount(uint(t.expectedCount(step))) == 1
	}
	hasPlannedSteps := !t.HasPeriods() && !t.Feed.Training && t.scheme.updatesEveryStep()
	return hasPlannedSteps && direct(0) && direct(uint64(t.Plan.StepsPerEpoch()-1))
}

// CheckMemory returns a *memlimit.Error if this machine can't hold the given number of nodes, which train together.
func (t *Task) CheckMemory(threads, nodes int) error { return t.CheckNodes(threads, nodes, nodes, 0) }

// CheckJobMemory is CheckNodes before the data of a job is read. It checks a lower bound: see task.Outline.
func CheckJobMemory(j *job.Job, threads, nodes, world int) error {
	outline := task.Outline(j)
	if outline == nil {
		return nil
	}
	t := &Task{Task: *outline}
	return cmp.Or(t.setTrainer(), t.CheckNodes(threads, nodes, world, 0)) // without sync, there always is a scheme
}

// CheckNodes is CheckMemory for some local nodes of a cluster of the given world size, whose datasets take data bytes.
// With exchanges, each needs memory for its share if they are the whole cluster, and otherwise for one microbatch.
func (t *Task) CheckNodes(threads, nodes, world int, data int64) error {
	err, batch := t.checkWhole(nodes, world, data), "batch.microbatch"
	switch {
	case err == nil || t.HeldUnits() == 0:
	case world == 1:
		batch = "batch.global, more machines"
	case nodes == world:
		err, batch = t.checkShare(t.evenShare(world), threads, nodes, world, data), "batch.global"
	default:
		err = t.checkShare(1, threads, nodes, world, data)
	}
	if err == nil {
		return nil
	}
	err.What = fmt.Sprintf("training %d parameters with --threads %d", t.NumParams(), threads)
	if nodes > 1 {
		err.What += fmt.Sprintf(" on %d local nodes", nodes)
	}
	if data > 0 {
		err.What += fmt.Sprintf(", beside %.2f GB of data,", float64(data)/1e9)
	}
	fewerNodes := ""
	if nodes > 1 {
		fewerNodes = "fewer nodes, "
	}
	err.Remedy = "provide more memory, or use " + fewerNodes + "a smaller " + batch + ", shorter samples, " +
		"frozen layers or LoRA; see 'dlnode job show --summary JOB'"
	return err
}

// checkWhole returns an error unless each of some local nodes can compute a whole step.
func (t *Task) checkWhole(nodes, world int, data int64) *memlimit.Error {
	return memlimit.Check(int64(nodes)*t.LeastResident(world)+data, t.Memory().Total(0)+t.leastWorkerBytes())
}

// checkStartFits returns the error of CheckMemory if there is no memory even for the initial state. Go can't recover from a failed
// allocation.
func (t *Task) checkStartFits() error {
	if size := t.StateBytes(); size > LargeState && memlimit.Check(4*int64(t.ParamsLen())+t.HeldBytes(), size) != nil {
		return t.CheckMemory(1, 1)
	}
	return nil
}

// ManyNodes stands for a large cluster in the estimate of memory.
const ManyNodes = 128
