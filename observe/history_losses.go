package observe

import "github.com/dlnode/dlnode/internal/format/legend"

// stepLosses returns the mean loss of the steps of each point.
func (h *History) stepLosses() []float64 {
	if h.mean != "" {
		return h.lossesFromMeans()
	}
	all := make([]float64, len(h.steps.points))
	for i, p := range h.steps.points {
		all[i] = p.losses / float64(p.steps)
	}
	return all
}

// lossesFromMeans is stepLosses for a run whose steps report the mean loss of their epoch so far. A mean times its
// weight is a sum of losses, and the steps between two points have added the difference of two such sums.
func (h *History) lossesFromMeans() []float64 {
	all := make([]float64, len(h.steps.points))
	ended := h.epochs
	var step, epochStart uint64 // of the previous point; of its epoch
	var sum, weight float64     // of that epoch, up to that point
	for i, p := range h.steps.points {
		if p.steps == 0 {
			continue
		}
		added := float64(p.last - step)
		if h.mean == legend.OfSamples { // steps that no journal has count like those of the point
			added *= float64(p.samples) / float64(p.spanned)
		}
		sumBefore, sumOfEnded := sum, 0.0
		weight += added
		for ; len(ended) > 0 && ended[0].Step < p.last; ended = ended[1:] {
			e := ended[0]
			whole := float64(e.Step - epochStart)
			if h.mean == legend.OfSamples {
				whole = float64(e.Samples)
			}
			if e.Step == step { // it has ended with the previous point
				sumBefore, weight = 0, added
			} else if len(e.Values) > 0 {
				sumOfEnded += float64(e.Values[0].Value) * whole
				weight -= whole
			}
			epochStart = e.Step
		}
		step, sum = p.last, p.final*weight
		all[i] = (sumOfEnded + sum - sumBefore) / added
	}
	return all
}
