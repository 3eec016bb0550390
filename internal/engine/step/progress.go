package step

import (
	"cmp"
	"math"
	"sync/atomic"
	"time"
)

// passMeter follows the passes of a worker over its microbatches, for display.
type passMeter struct {
	attempt *Attempt      // owned by the goroutine that begins computations
	done    atomic.Int64  // passes of the attempt
	running atomic.Uint64 // the bits of nn.Workspace.Progress in the running pass; 0 between passes
	fused   atomic.Int64  // microbatches in the running pass, not counting the first

	busy, backbone atomic.Int64  // see Engine.BackboneTime
	head           time.Duration // of the last pass, without the backbone
}

// Progress returns the latest attempt and the fraction of this rank's share that is computed. A single microbatch can take minutes, so it
// counts the operations within those that are running. Call it from the goroutine that begins computations.
func (e *Engine) Progress() (a *Attempt, done float64) {
	if a = e.workers[0].meter.attempt; a == nil || e.share.Len() == 0 {
		return a, 0
	}
	passes := e.share.Len()
	if a.Kind == Update {
		passes = int(e.task.localSteps(a)) * e.task.microbatchesOf(a.Step, e.share).Len()
	}
	for _, w := range e.workers {
		done += float64(w.meter.done.Load()) + float64(math.Float64frombits(w.meter.running.Load())*float64(1+w.meter.fused.Load()))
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

// advancePass records that the model has reached another operation.
func (w *worker) advancePass() {
	w.work.Add(1)
	if !w.checking {
		w.meter.running.Store(math.Float64bits(w.ws.Progress()))
	}
}

// endPass records a complete pass, given the times at which it began and at which it had its samples.
func (w *worker) endPass(began, loaded time.Duration) {
	if w.checking {
		return
	}
	m := &w.meter
	m.running.Store(0)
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
