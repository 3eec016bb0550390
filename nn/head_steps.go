package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// An output with several axes consists of steps, such as timesteps or pixels. Its last axis has the units of a step.
// The loss of a sample is the mean over its unmasked steps.
//
// In Keras, a masked loss is the mean over the unmasked steps of the whole batch. That equals the mean over the samples
// if each is weighted by its own number of steps, divided by Batch.MeanSteps.

// divideIntoSteps sets the steps of a head, and their mask.
func (b *builder) divideIntoSteps(h *head, s *stage) error {
	h.steps, h.units, h.mask = 1, s.width, -1
	if !h.target.Sequence && !h.hasValuesPerStep() {
		return nil
	}
	h.units = s.shape[len(s.shape)-1]
	h.steps, h.padded = s.width/h.units, b.ragged || b.m.sparse
	if len(s.shape) == 2 { // whose first axis is time
		h.mask = s.mask
	} else { // the loss has several labels for a timestep, and ignores the mask
		b.readsAll(s.mask)
	}
	if h.followsKeras && h.padded {
		return errors.New("definitions: keras does not support data with unlabeled timesteps (remove that field)")
	}
	return nil
}

// hasValuesPerStep reports whether the labels have the shape of an output with several axes. A custom loss always gets
// whole samples.
func (h *head) hasValuesPerStep() bool {
	info := LossOf(h.loss)
	takesValues := !info.Custom && info.Labels != ClassLabels && !info.Labels.ComparesTexts()
	return takesValues && len(h.shape) > 1 && h.target.Len == h.output
}

// OutputSteps returns the number of timesteps or pixels of output i that have a label each, or 1.
func (m *Model) OutputSteps(i int) int { return m.heads[i].steps }

// step returns the part of an output, and of a label, for step t.
func (h *head) step(p, y []float32, t int) (pt, yt []float32) {
	switch {
	case h.steps == 1:
		return p, y
	case h.target.Sequence:
		return row(p, t, h.units), y[t : t+1]
	}
	return row(p, t, h.units), row(y, t, h.units)
}

// skips reports whether step t of a sample with the label y is ignored. mask may be nil.
func (h *head) skips(y, mask []float32, t int) bool {
	return mask != nil && mask[t] == 0 || h.target.Sequence && y[t] == padding
}

// countSteps returns the number of steps that are not ignored.
func (h *head) countSteps(y, mask []float32) (n int) {
	for t := range h.steps {
		if !h.skips(y, mask, t) {
			n++
		}
	}
	return n
}

// meanOf returns the mean of a value over the steps that are not ignored.
func (h *head) meanOf(number func(p, y []float32) float64, p, y, mask []float32) float64 {
	var sum, steps float64
	for t := range h.steps {
		if !h.skips(y, mask, t) {
			sum += number(h.step(p, y, t))
			steps++
		}
	}
	return quotient(sum, steps)
}

// masksLabels reports whether Workspace.skipPadding removes the labels of the masked steps. Keras' metrics need them.
func (h *head) masksLabels() bool { return h.mask >= 0 && h.target.Sequence && !h.followsKeras }

// weighsSteps reports whether the loss of a sample is weighted by its unmasked steps.
func (h *head) weighsSteps() bool { return h.mask >= 0 && h.followsKeras }

// maskOf returns the mask of a head's steps for sample i, or nil if it has none.
func (w *Workspace) maskOf(h *head, i int) []float32 {
	if h.mask < 0 {
		return nil
	}
	return w.masks[h.mask].of(i)
}

// metricMask is maskOf for a metric. In Keras, only means over steps apply a mask. With JAX, they don't in training,
// where the outputs lose their mask on the way out of the differentiated function.
func (w *Workspace) metricMask(m *Metric, i int) []float32 {
	if m.head.followsKeras && m.number == nil || m.head.followsJAX && w.train {
		return nil
	}
	return w.maskOf(m.head, i)
}

// WeighedOutputs returns the number of values for each sample in [Batch.MeanSteps]. With [Spec.Keras], that is the
// number of outputs with a mask, and otherwise 0.
func (m *Model) WeighedOutputs() int { return len(m.weighed) }

// AddUnmaskedSteps adds the number of unmasked timesteps of the sample x to counts, [WeighedOutputs].
func (m *Model) AddUnmaskedSteps(counts []float64, x []float32) {
	for k, h := range m.weighed {
		source := m.masks[h.mask].source
		for _, id := range x[source.lo:source.hi] {
			counts[k] += hit(id != float32(source.padding))
		}
	}
}

// stepWeight returns the factor of a head's loss for sample i that makes the mean over samples one over steps.
func (w *Workspace) stepWeight(h *head, i int, y []float32) float64 {
	for k, other := range w.m.weighed {
		if other == h {
			return quotient(float64(h.countSteps(y, w.maskOf(h, i))), w.meanSteps[i*len(w.m.weighed)+k])
		}
	}
	return 1
}

// lossOf returns the loss of a head for whole samples.
func (w *Workspace) lossOf(h *head) loss {
	l := h.lossKind.make(w.stages[h.stage].lastOp(), h.smoothing)
	switch {
	case h.target.Sequence && !h.clips && !h.weighsSteps(): // the loss finds the steps in the label
		return l
	case h.target.Sequence, h.mask >= 0, h.steps > 1 && h.lossKind.labels == OneHotLabels:
		return &stepwiseLoss{h, w, l}
	}
	return l // a mean over all values is also the mean over the steps
}

// stepwiseLoss is the mean of a loss over the steps that are not ignored. That loss takes each step for a sample.
type stepwiseLoss struct {
	*head
	w      *Workspace
	ofStep loss
}

func (l *stepwiseLoss) value(i int, p, y []float32) float64 {
	mask := l.w.maskOf(l.head, i)
	var sum float64
	for t := range l.steps {
		if pt, yt := l.step(p, y, t); !l.skips(y, mask, t) {
			sum += l.ofStep.value(i*l.steps+t, pt, yt)
		}
	}
	return quotient(sum, float64(l.countSteps(y, mask)))
}

func (l *stepwiseLoss) gradient(i int, p, y, d []float32) {
	mask := l.w.maskOf(l.head, i)
	for t := range l.steps {
		if pt, yt := l.step(p, y, t); l.skips(y, mask, t) {
			clear(row(d, t, l.units))
		} else {
			l.ofStep.gradient(i*l.steps+t, pt, yt, row(d, t, l.units))
		}
	}
	kernel.Scale(d, d, 1/float32(max(1, l.countSteps(y, mask))))
}
