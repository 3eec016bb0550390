package step

import (
	"cmp"
	"sync/atomic"
	"time"
)

// passMeter follows the passes of a worker over its microbatches, for display.
type passMeter struct {
	attempt *Attempt     // owned by the goroutine that begins computations
	done    atomic.Int64 // passes of the attempt

	// Positions within a pass are counted in operations, like worker.work.
	from    atomic.Uint64    // 1 + the position at which the running pass began; 0 between passes
	lengths [2]atomic.Uint64 // of the last pass of an update and of an evaluation; 0 before the first

	busy, backbone atomic.Int64  // see Engine.BackboneTime
	head           time.Duration // of the last pass, without the backbone
}

func (m *passMeter) length(k Kind) *atomic.Uint64 {
	if k == Update {
		return &m.lengths[0]
	}
	return &m.lengths[1]
}

// Progress returns the latest attempt and the fraction of this rank's share that is computed. A single microbatch can take minutes, so it
// counts the operations within those that are running. Call it from the goroutine that begins computations.
func (e *Engine) Progress() (a *Attempt, done float64) {
	if a = e.workers[0].meter.attempt; a == nil || e.share.Len() == 0 {
		return a, 0
	}
	passes, guess := e.share.Len(), uint64(len(e.task.Trained.Summary())) // about one operation for each layer
	if a.Kind == Update {
		passes, guess = int(UpdateSteps(e.task, a.Step))*e.task.microbatchesOf(a.Step, e.share).Len(), 2*guess
	}
	for _, w := range e.workers {
		done += float64(w.meter.done.Load())
		if from := w.meter.from.Load(); from > 0 {
			done += min(1, float64(w.work.Load()+1-from)/float64(cmp.Or(w.meter.length(a.Kind).Load(), guess)))
		}
	}
	return a, min(1, done/float64(max(1, passes)))
}

// BackboneTime returns the time of all passes so far, and how much of it they waited for a frozen backbone, summed over the workers. Both
// are 0 without a backbone.
func (e *Engine) BackboneTime() (busy, backbone time.Duration) {
	for _, w := range e.workers {
		busy, backbone = busy+time.Duration(w.meter.busy.Load()), backbone+time.Duration(w.meter.backbone.Load())
	}
	return busy, backbone
}

// beginPass returns the time for endPass.
func (w *worker) beginPass() time.Duration {
	if !w.checking {
		w.meter.from.Store(w.work.Load() + 1)
	}
	return w.backboneClock()
}

// endPass records a complete pass, given the times at which it began and at which it had its samples.
func (w *worker) endPass(k Kind, began, loaded time.Duration) {
	if w.checking {
		return
	}
	m := &w.meter
	m.length(k).Store(w.work.Load() + 1 - m.from.Swap(0))
	m.done.Add(1)
	if w.current.backboneTime() > 0 {
		m.backbone.Add(int64(loaded - began))
		m.busy.Add(int64(loaded - began))
		began = loaded
	}
	// A head may take microseconds, and the ETA multiplies that by all samples of all epochs. So a thread that was preempted must not count.
	took := w.backboneClock() - began
	m.head = min(took, cmp.Or(4*m.head, took))
	m.busy.Add(int64(m.head))
}

// backboneClock returns the time, or 0 if BackboneTime doesn't need it.
func (w *worker) backboneClock() time.Duration {
	if w.now == nil || w.task.Backbone == nil {
		return 0
	}
	return w.now()
}
