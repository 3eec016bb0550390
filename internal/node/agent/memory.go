package agent

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
)

// smallestWorld returns the size of the smallest cluster that a node of the job is started for.
func (cfg Config) smallestWorld(j *job.Job) int {
	world := max(1, cfg.Expect, cfg.MinNodes, j.MinNodes)
	if ip, err := cfg.Gossip.BindIP(); len(cfg.Gossip.Join) > 0 || err == nil && !ip.IsLoopback() {
		world = max(world, 2)
	}
	return world
}

// CheckJobMemory returns a *memlimit.Error if it is certain, before the data is read, that this node can't fit into memory.
func (cfg Config) CheckJobMemory(j *job.Job) error {
	return step.CheckJobMemory(j, cmp.Or(cfg.Threads, cores.Threads()), 1, cfg.smallestWorld(j))
}

// plannedWorld returns the size of the cluster that the node plans its memory for.
func (a *agent) plannedWorld() int { return max(a.cfg.smallestWorld(a.task.Job), a.expectedNodes()) }

// DataBytes measures the memory of the datasets and tokenizers of a process that has built a task, and has no state yet.
func DataBytes(t *step.Task) int64 {
	const programHeap = 16 << 20 // bytes, which Resident includes
	debug.FreeOSMemory()         // of building the task, and of an earlier incarnation
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return max(0, int64(heap.HeapAlloc)-t.HeapBytes()-programHeap)
}

// checkMemory returns a *memlimit.Error if this node and its dataset can't fit into memory.
// What is left goes to log entries for learners, and to the copies of a large state that standby needs.
func (a *agent) checkMemory() error {
	t, err := a.onCard(a.task)
	if err != nil {
		return err
	}
	var data int64
	if a.cfg.firstNode == nil { // the heap of a sibling has the states of other nodes
		data = DataBytes(t)
	}
	if a.cfg.Epoch != nil {
		data += t.EpochCopyBytes(!a.cfg.WithoutGradient)
	}
	world := a.plannedWorld()
	used, copies := data+int64(a.localNodes)*t.Resident(a.cfg.Threads, max(world, 2)), 3*t.StateBytes()
	if left := memlimit.Bytes() - used; left < max(64<<20, copies) {
		a.donor.EntryBytes = int(max(left, 1))
	}
	// Nodes that share a machine each have a part of its memory as their soft limit.
	a.lacksCopies = t.StateBytes() > step.LargeState && memlimit.Soft()-used < copies
	a.heldUnits = t.Room(a.cfg.Threads, world, data)
	return t.CheckNodes(a.cfg.Threads, a.localNodes, world, data)
}

// logMemory says what the node does to stay within its memory.
func (a *agent) logMemory() {
	if a.heldUnits > 0 {
		const text = "this node has memory for %d of the %d microbatches of a batch, so it cannot train alone"
		a.log.Info(fmt.Sprintf(text, a.heldUnits, a.task.HeldUnits()))
	} else if note := a.engine.MemoryNote(); note != "" {
		a.log.Info(note)
	}
	if a.lacksCopies && !a.cfg.NoStandby && a.plannedWorld() > 1 {
		a.log.Info("this node has no memory for copies of the state, so no node goes on standby, even on a slow link")
	}
}

// observerBytes returns the memory that the observers of epochs use while training continues, such as that of example answers.
func (a *agent) observerBytes() int64 {
	if a.cfg.Epoch == nil {
		return 0
	}
	return a.task.EpochCopyBytes(!a.cfg.WithoutGradient) + a.task.EpochPredictorBytes(a.cfg.Threads)
}

// freeMemory returns the garbage that a large model has left to the operating system. It is called after a state was loaded or replaced.
// The collector would not notice by itself, because a step allocates almost nothing.
func (a *agent) freeMemory() {
	if 4*int64(a.task.NumParams()) > step.LargeState/8 {
		debug.FreeOSMemory()
	}
}

// retireEngine frees the memory of training at the end of the run, so that the assessment of the model needs none beyond it.
func (a *agent) retireEngine() {
	const worthACollection = 4 << 20 // bytes
	if a.pool.Retire() > worthACollection {
		debug.FreeOSMemory()
	}
}
