package fast

import "github.com/dlnode/dlnode/internal/compute/kernel"

// A job is work that consists of items, each of which writes other elements.
type job interface {
	// compute computes items lo to hi with the buffers of the calling thread.
	compute(w *Workspace, s *kernel.Scratch, lo, hi int)
}

const (
	// checkCost is the usual cost of the work between two checks for a stop: about 10 ms.
	checkCost kernel.Cost = 1 << 29
	// maxItemCost bounds the work that cannot be interrupted. An operation with larger items is left to package plain.
	maxItemCost = 32 * checkCost
)

// partsPerThread is the number of parts that a thread gets of a job, so that the others can take over if it is late.
const partsPerThread = 4

// share computes all items of a job, each of the given cost.
func (w *Workspace) share(j job, items int, cost kernel.Cost) {
	w.divide(j, items, cost, partsPerThread, int(max(checkCost/max(cost, 1), 1)))
}

// shareCoarsely is share with one call for each thread, for jobs in which each call reads all operands. Such a job
// checks for a stop itself.
func (w *Workspace) shareCoarsely(j job, items int, cost kernel.Cost) {
	w.divide(j, items, cost, 1, items)
}

// threads returns how many threads should share work of a cost.
func (w *Workspace) threads(cost kernel.Cost) int {
	if w.team == nil {
		return 1
	}
	return w.team.Threads(cost)
}

// shareKernels computes the items of a job one after another, and lets the threads share each call of a kernel. That
// suits a job with fewer items than threads. Such a job checks for a stop itself.
func (w *Workspace) shareKernels(j job, items int) {
	w.scratch.ShareWith(w.team)
	j.compute(w, &w.scratch, 0, items)
	w.scratch.ShareWith(nil)
}

func (w *Workspace) divide(j job, items int, cost kernel.Cost, each, batch int) {
	threads := 1
	if items > 1 {
		threads = min(items, w.threads(kernel.Cost(items)*min(cost, checkCost)))
	}
	if threads < 2 && items <= batch {
		j.compute(w, &w.scratch, 0, items)
		return
	}
	w.job, w.items, w.batch, w.parts = j, items, batch, 1
	if threads < 2 {
		w.computePart(&w.scratch, 0)
		return
	}
	w.parts = min(items, threads*each)
	w.team.Run(&w.scratch, threads, w.parts, w.doPart)
}

func (w *Workspace) computePart(s *kernel.Scratch, part int) {
	end := w.items * (part + 1) / w.parts
	for lo := w.items * part / w.parts; lo < end && !w.stopped(); lo += w.batch {
		w.job.compute(w, s, lo, min(lo+w.batch, end))
	}
}
