package step

import (
	"context"

	"github.com/dlnode/dlnode/nn"
)

// layerPasses computes each microbatch in the workspace of its worker.
type layerPasses struct {
	onThreads
	exchanges []exchangeSize
}

func (*layerPasses) begin(*Attempt) {}

func (p *layerPasses) run(w *worker, params []float32, bands bool, ready func(lo int, g []float32)) error {
	mb := w.current.loaded
	train := mb.kind == Update
	w.lockstep.begin(w.attempt.recordFor(w.checking), p.exchanges)
	w.ws.Forward(params, &w.current.batch, nn.Key{Seed: w.task.Job.Seed, Step: w.task.stepKey(mb.step)}, train)
	if train {
		w.ws.BackwardInParts(params, w.grads, bands, ready)
	}
	if w.ws.Aborted() {
		return context.Cause(w.ctx)
	}
	if train {
		w.injectRowFault()
	}
	return nil
}

// addResults rounds the losses and metrics to their grids.
func (*layerPasses) addResults(w *worker) {
	a := w.attempt
	s := w.scalars[a.Kind]
	w.excess = max(w.excess, s.Add(0, w.ws.Losses()))
	for i, m := range w.task.metricsOf(a.Kind)[1:] {
		if m.weighted {
			w.addWeighted(s, i+1, m)
			continue
		}
		w.excess = max(w.excess, s.Add(i+1, w.ws.MetricValues(m.index)))
		for _, mark := range w.ws.Marks(m.index) {
			if own := mark.Sum - m.before; own >= 0 && own < m.hi-m.lo {
				w.excess = max(w.excess, s.Put(i+1, own, mark.Value))
			}
		}
	}
}

func (*layerPasses) hashResults(w *worker, h *sampleHash) {
	h.add(w.ws.Losses())
	for _, m := range w.task.metricsOf(w.current.loaded.kind)[1:] {
		if m.weighted { // it has the terms of an earlier one
			continue
		}
		h.add(w.ws.MetricValues(m.index))
		for _, mark := range w.ws.Marks(m.index) {
			h.mark = [2]float64{float64(mark.Sum), mark.Value}
			h.add(h.mark[:])
		}
	}
}

func (*layerPasses) collect(_ context.Context, _ *worker, _ *Attempt, c Contribution) (Contribution, error) {
	return c, nil
}

func (*layerPasses) release() int { return 0 }
