package step

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// devicePasses computes all microbatches of a share at once, on a device. Each still has a worker, which loads its
// samples and keeps its accounts.
//
// A rank that is alone leaves the exchanges to the device, and the sum of the gradients stays there. In a group, the
// parts of the exchanges and the integers of the sum pass through the host, in the same messages as those of a CPU.
type devicePasses struct {
	*programPasses
	resident *traced.Resident
	passes   traced.Passes

	carried   []float32     // of the last share, unless the attempt isKept
	compiling time.Duration // in the attempt so far
}

func (p *devicePasses) begin(a *Attempt) {
	p.carried, p.compiling = nil, 0
	a.isKept = a.Alone && a.program.hasSamples() && len(a.SpotChecks) == 0
	for i := range p.byWorker {
		p.byWorker[i].trailers = p.byWorker[i].trailers[:0]
	}
}

func (p *devicePasses) compute(e *Engine, c *computation, t threads) (exchange []byte, err error) {
	a := c.attempt
	if a.program.hasSamples() {
		if exchange, err = p.computeShare(e, c, t.ParallelFor); exchange != nil || err != nil {
			return exchange, err
		}
	}
	if a.Dispute.isOnCPUs() && a.Dispute.record() == nil { // also one that the device has computed in its share
		c.checks = a.SpotChecks
	}
	for _, mb := range c.checks {
		if err := e.workers[0].spotCheck(c.ctx, a, mb, nil); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (p *devicePasses) computeShare(e *Engine, c *computation, parallel ParallelFor) (exchange []byte, err error) {
	a, workers := c.attempt, e.workers[:e.share.Len()]
	if e.paused == nil {
		if err := p.load(e, c, parallel); err != nil {
			return nil, err
		}
	}
	if HasExchanges(e.task, a) && !a.isKept {
		exchange, err = e.computeInLockstep(c.ctx, a, func(ctx context.Context, workers []*worker) {
			workers[0].lockstep.err = p.advance(ctx, workers, a.exchanged)
		})
		if exchange != nil || err != nil {
			return exchange, err
		}
	}
	if err := p.advance(c.ctx, workers, a.exchanged); err != nil {
		return nil, err
	}
	return nil, p.finishShare(e, a)
}

// load gives the device the samples of a share.
func (p *devicePasses) load(e *Engine, c *computation, parallel ParallelFor) error {
	a, workers := c.attempt, e.workers[:e.share.Len()]
	share := traced.Share{Start: a.program.start, Lead: a.program.step, IsWhole: a.isKept}
	for i, w := range workers {
		w.ctx, w.grads, w.virtual = c.ctx, e.workers[0].grads, e.workers[0].virtual
		w.beginUnit(a)
		if err := w.fetch(a.microbatch(a.Unit(e.share.Lo+i)), e.firstOfNextStep(a, i)); err != nil {
			return err
		}
		share.Units = append(share.Units, traced.Unit{Step: p.stepOf(w), Index: w.current.loaded.index})
		w.lockstep.begin(a.exchanged, p.stepOf(w).Exchanges)
	}
	if err := p.start(c.ctx, e.workers[0], share); err != nil {
		return err
	}
	parallel(len(workers), func(i int) { loadPass(&p.passes.Units[i], workers[i]) })
	return nil
}

// start begins a share. The worker shows the progress of a compilation, whose time is no part of the rank's speed.
func (p *devicePasses) start(ctx context.Context, w *worker, share traced.Share) (err error) {
	if w.now != nil {
		defer func(began time.Duration) { p.compiling += w.now() - began }(w.now())
	}
	return p.passes.Begin(ctx, p.resident, share, func() { w.work.Add(1) })
}

// advance computes the stages of some workers as far as a record has their exchanges. Without a record, there is one
// worker, whose microbatch is a batch of its own.
func (p *devicePasses) advance(ctx context.Context, workers []*worker, record *exchangeRecord) error {
	received := record.received
	for stage := p.passes.Done(); stage < p.passes.Sections(); stage++ {
		if record != nil && stage > len(record.sums) {
			break
		}
		if err := p.passes.Compute(ctx, received); err != nil {
			return deviceError(ctx, err)
		}
		for i := 0; i < len(workers) && stage+1 < p.passes.Sections(); i++ {
			w := workers[i]
			values, gathered := p.passes.Units[i].Part(stage)
			w.offer(values, gathered)
			w.work.Add(1)
			if record == nil {
				received = alone(p.stepOf(w), w.current.loaded.index, values, gathered)
			}
		}
	}
	return nil
}

// deviceError is like programError, and leaves the device's own failures as they are.
func deviceError(ctx context.Context, err error) error {
	if errors.Is(err, traced.ErrBound) {
		return programError(ctx, err)
	}
	return err
}

// finishShare sums the gradients of a share whose stages are complete, and records the results of each unit.
func (p *devicePasses) finishShare(e *Engine, a *Attempt) error {
	workers := e.workers[:e.share.Len()]
	var summing *traced.Summing
	if a.Kind == Update && len(workers) > 0 {
		summing = e.summing(a)
		if err := p.injectFaults(workers); err != nil {
			return err
		}
	}
	report, err := p.passes.Finish(summing, a.program.watched)
	if err == nil && !a.isKept {
		p.carried, err = p.passes.Carried()
	}
	if err != nil {
		return err
	}
	if summing != nil {
		e.adoptSum(a, report)
	}
	for i, w := range workers {
		if err := p.finishUnit(w, i, a.Unit(e.share.Lo+i)); err != nil {
			return err
		}
	}
	return nil
}

// summing returns how a device adds the gradients of the rank's share.
func (e *Engine) summing(a *Attempt) *traced.Summing {
	s := &traced.Summing{Exponents: a.GradExps, Bits: e.grad.Bits(), Totals: e.grad.Memory()}
	s.QuantizedBits, s.Noise = e.task.scheme.quantizationOf(e.task, a, e.share)
	return s
}

// adoptSum makes the sum of a device that of the engine. Only the unit with the largest overflow is told of its excess,
// since no other needs a digest.
func (e *Engine) adoptSum(a *Attempt, report *device.Report) {
	e.grad.Adopt(a.GradExps, e.share.Len(), report.Ints, report.Fields)
	if worst := slices.Max(report.Excess); !a.Alone {
		e.workers[slices.Index(report.Excess, worst)].excess = worst
	}
	for i := 0; i < len(e.buckets) && e.ready != nil; i++ {
		e.ready(e.buckets[i].lo, e.buckets[i].hi)
	}
}

// finishUnit records the results of a unit, which has a row of the device's terms. Its gradient reaches the host only
// if other ranks compare its digest.
func (p *devicePasses) finishUnit(w *worker, row, unit int) error {
	a, own := w.attempt, &p.byWorker[w.index]
	own.trailer = p.passes.Units[row].AppendTrailer(own.trailer[:0])
	if a.Kind == Update && (w.excess > 0 || slices.Contains(a.SpotChecks, unit)) {
		if err := p.passes.ReadGradient(row, w.grads); err != nil {
			return err
		}
		w.repeatContribution(unit)
	}
	if w.lockstep.record != nil {
		w.noteParts()
	}
	w.recordPass(0, 0)
	w.endUnit(unit)
	return nil
}

// injectFaults lets the engine's fault change the gradients on the device.
func (p *devicePasses) injectFaults(workers []*worker) error {
	for row := 0; row < len(workers) && workers[0].engine.fault != nil; row++ {
		w := workers[row]
		if err := p.deliver(w, row, w.injectFault); err != nil {
			return err
		}
		if err := p.passes.WriteGradient(row, w.grads); err != nil {
			return err
		}
	}
	return nil
}

// deliver reads a row of the terms, and passes each of its windows to ready.
func (p *devicePasses) deliver(w *worker, row int, ready func(lo int, g []float32)) error {
	if err := p.passes.ReadGradient(row, w.grads); err != nil {
		return err
	}
	for _, window := range w.task.windows {
		ready(window.Lo, w.grads[window.Lo:window.Hi])
	}
	return nil
}

// run computes the microbatch of a spot check, after the share.
func (p *devicePasses) run(w *worker, params []float32, bands bool, ready func(lo int, g []float32)) error {
	a, step, own := w.attempt, p.stepOf(w), &p.byWorker[w.index]
	if state := a.program.start.State; a.Dispute.isOnCPUs() {
		p.resident.Fetch(state)
		return cmp.Or(p.resident.Lost(state), p.programPasses.run(w, params, bands, ready))
	}
	record := a.recordFor(w.checking)
	w.lockstep.begin(record, step.Exchanges)
	share := traced.Share{Start: a.program.start, Units: []traced.Unit{{Step: step, Index: w.current.loaded.index}}}
	before := p.compiling
	if err := p.start(w.ctx, w, share); err != nil {
		return err
	}
	w.engine.spotCheckTime.Add(-int64(p.compiling - before)) // later audits need not compile again
	loadPass(&p.passes.Units[0], w)
	if err := p.advance(w.ctx, []*worker{w}, record); err != nil {
		return err
	}
	if _, err := p.passes.Finish(nil, nil); err != nil {
		return err
	}
	own.trailer = p.passes.Units[0].AppendTrailer(own.trailer[:0])
	if w.current.loaded.kind != Update {
		return nil
	}
	return p.deliver(w, 0, ready)
}

func (p *devicePasses) collect(_ context.Context, _ *worker, a *Attempt, c Contribution) (Contribution, error) {
	c.trailers, c.carried, c.Compiling = p.allTrailers(), p.carried, p.compiling
	c.canUseCPU = !a.Dispute.isOnCPUs()
	if a.isKept {
		c.fetch = func(dense []float32) ([]float32, error) { return p.resident.ReadOutcome(a.program.step, dense) }
	}
	return c, nil
}

func (p *devicePasses) release() int {
	p.passes = traced.Passes{}
	return 0
}
