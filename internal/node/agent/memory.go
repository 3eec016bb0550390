package agent

import (
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// checkMemory returns a *memlimit.Error if this node can't fit into memory, in the smallest cluster that it is started for.
func (a *agent) checkMemory() error {
	a.freeMemory() // of building the task, and of an earlier incarnation
	world := max(1, a.expectedNodes(), a.task.Job.MinNodes)
	if len(a.cfg.Gossip.Join) > 0 {
		world = max(world, 2)
	}
	return a.task.CheckNodeMemory(a.cfg.Threads, world)
}

// freeMemory returns the garbage that a large model has left to the operating system. It is called after a state was loaded or replaced.
// The collector would not notice by itself, because a step allocates almost nothing.
func (a *agent) freeMemory() {
	if 4*int64(a.task.Model.NumParams()) > step.LargeState/8 {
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
