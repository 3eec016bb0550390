package step

import "github.com/dlnode/dlnode/dataset"

// The loss of padded sequences is the mean over all labeled tokens of the global batch, or of the validation set. The loss of a sample is
// the mean over its own tokens, and its weight is their number. Dividing the weights by their mean therefore turns the mean over the
// samples, which every scheme computes, into the mean over the tokens. The weights are in the index of the dataset, so each node finds the
// same mean without reading other samples and without communication.

// weightMean is the mean weight of the samples of a step or of the validation set.
type weightMean struct {
	of      microbatch // the first of those samples
	value   float64
	indices []int
}

// normalize divides the weights of a microbatch by the mean.
func (m *weightMean) normalize(t *Task, mb microbatch, weights []float32) {
	if first := (microbatch{kind: mb.kind, step: mb.step, index: 0}); m.of != first {
		m.of, m.value = first, m.compute(t, first)
	}
	for j, w := range weights {
		if w > 0 {
			weights[j] = float32(float64(w) / m.value)
		}
	}
}

// compute returns the mean weight of the microbatches from mb on.
func (m *weightMean) compute(t *Task, mb microbatch) float64 {
	n := t.scheme.microbatchesAt(t, mb.step)
	if mb.kind == Evaluate {
		n = t.evalMicrobatches(mb.step)
	}
	var sum, samples float64
	for ; mb.index < n; mb.index++ {
		var data dataset.Dataset
		data, m.indices = t.samplesOf(mb, m.indices)
		for _, i := range m.indices {
			sum, samples = sum+float64(dataset.Weights(data).Weight(i)), samples+1
		}
	}
	return sum / samples
}
