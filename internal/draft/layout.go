package draft

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/job"
)

// quantizedSync is the line of a generated job file that makes nodes exchange quantized gradients, one per microbatch,
// in every step.
const quantizedSync = "sync: {local_steps: 1} # nodes exchange each microbatch's gradient in 4 bits, to save bandwidth"

// A layout says how a job uses a cluster.
type layout struct {
	machines       int
	link           Link
	batch          job.Batch
	localSteps     int // 0 without sync
	virtualWorkers int // 0 if each microbatch is a unit of work
	extraBits      int // of quantized steps, beyond job.LeastBits
}

// layoutOf returns the layout that a job already has.
func layoutOf(j *job.Job, machines int, link Link) layout {
	l := layout{machines: machines, link: link, batch: j.Batch}
	if j.Sync != nil {
		l.localSteps, l.virtualWorkers = j.Sync.LocalSteps, j.Sync.VirtualWorkers
		l.extraBits = j.Sync.Precision() - job.LeastBits
	}
	return l
}

// units returns the number of parts of a step that can be assigned to different machines.
func (l layout) units() int { return cmp.Or(l.virtualWorkers, l.batch.Microbatches()) }

// workers returns the number of machines that have work.
func (l layout) workers() int { return min(l.machines, l.units()) }

// synced returns the layout with a sync section.
func (l layout) synced(localSteps, virtualWorkers int) layout {
	l.localSteps, l.virtualWorkers = localSteps, virtualWorkers
	return l
}

// quantized returns the layout with quantized steps of some bits.
func (l layout) quantized(bits int) layout {
	l.extraBits = bits - job.LeastBits
	return l.synced(1, 0)
}

// sync returns the sync section of the layout, or nil if it has none.
func (l layout) sync() *job.Sync {
	if l.localSteps == 0 {
		return nil
	}
	s := &job.Sync{LocalSteps: l.localSteps, VirtualWorkers: l.virtualWorkers}
	if l.extraBits > 0 {
		s.Bits = job.LeastBits + l.extraBits
	}
	return s
}

// fleets describes which numbers of machines suit a layout with one virtual worker for each machine. It returns "" for
// other layouts.
func (l layout) fleets() string {
	if l.virtualWorkers < 4 {
		return ""
	}
	var even []string
	for n := l.virtualWorkers; n > 1; n-- {
		if l.virtualWorkers%n == 0 {
			even = append(even, strconv.Itoa(n))
		}
	}
	const text = "A virtual worker cannot be split, so the job suits %s equal machines, and %d are no faster than %d."
	return fmt.Sprintf(text, strings.Join(even, " or "), l.virtualWorkers-1, (l.virtualWorkers+1)/2)
}

// layout writes the batch and sync sections.
func (b *writer) layout(l layout) {
	unit := "one virtual worker"
	if l.virtualWorkers == 0 {
		unit = "a part of each batch"
	}
	b.line("# For %d machines: each computes %s. Any other number of nodes gives the same model.", l.machines, unit)
	if l.workers() < l.machines {
		b.line("# The dataset or the batch is so small that only %d of them have work.", l.workers())
	}
	if text := l.fleets(); text != "" {
		b.line("# %s", text)
	}
	b.line("batch: {global: %d, microbatch: %d}", l.batch.Global, l.batch.Microbatch)
	if l.localSteps == 0 {
		return
	}
	if l.virtualWorkers == 0 {
		b.line("%s", quantizedSync)
		return
	}
	what := "gradients are quantized to 4 bits and averaged in every step"
	if l.localSteps > 1 {
		what = fmt.Sprintf("steps in a round, between synchronizations; for these samples and %v (--link)", l.link)
	}
	b.line("sync:\n  virtual_workers: %d\n  local_steps: %d # %s", l.virtualWorkers, l.localSteps, what)
}
