package nn

import (
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

const jaxBackend = "jax"

// KerasBackends returns the values of [Spec.KerasBackend].
func KerasBackends() []string { return []string{jaxBackend, "tensorflow", "torch"} }

// kindOfLoss returns the variant of its loss that a head computes.
func (h *head) kindOfLoss() lossKind {
	kind := losses[h.loss]
	switch {
	case h.clips && kind.labels == BinaryLabels:
		kind.activation = ""
		kind.make = func(_ op, smoothing float64) loss { return clippedBinary{smoothing} }
	case h.clips:
		kind.activation = ""
		kind.make = func(_ op, smoothing float64) loss { return clippedCategorical{smoothing, h.loss == sparseCE} }
	case h.followsJAX && h.loss == meanAbsolute:
		kind.make = func(op, float64) loss { return jaxAbsoluteError{} }
	}
	return kind
}

// kerasEpsilon keeps Keras' logarithms and quotients finite.
const kerasEpsilon = 1e-7

// clip returns a probability within its limits, and the derivative of that. At a limit it is 1/2, as in JAX. That case
// is common, because float32 has few values near 1.
func clip(p float32) (clipped, slope float64) {
	const lo, hi float32 = kerasEpsilon, 1 - kerasEpsilon
	return float64(max(lo, min(hi, p))), (hit(lo < p && p < hi) + hit(lo <= p && p <= hi)) / 2
}

// clippedBinary is the mean over units of -y·log q - (1-y)·log(1-q), where q is the clipped output.
type clippedBinary struct{ smoothing float64 }

func (l clippedBinary) value(_ int, p, y []float32) (sum float64) {
	for j, v := range y {
		q, _ := clip(p[j])
		label := smoothed(v, l.smoothing, 2)
		if label != 0 {
			sum -= float64(label * fmath.Log(q))
		}
		if label != 1 {
			sum -= float64((1 - label) * fmath.Log(1-q))
		}
	}
	return sum / float64(len(y))
}

func (l clippedBinary) gradient(_ int, p, y, d []float32) {
	for j, v := range y {
		q, slope := clip(p[j])
		d[j] = float32(slope * (q - smoothed(v, l.smoothing, 2)) / (q * (1 - q) * float64(len(y))))
	}
}

// clippedCategorical is -Σ_j y_j·log q_j, where q is the output, divided by its sum and then clipped.
type clippedCategorical struct {
	smoothing float64
	sparse    bool // a label is a class index
}

// support returns the classes outside of which the smoothed label is 0.
func (l clippedCategorical) support(p, y []float32) (lo, hi int) {
	if l.sparse && l.smoothing == 0 {
		return classOf(y), classOf(y) + 1
	}
	return 0, len(p)
}

// label returns the smoothed label of class j.
func (l clippedCategorical) label(p, y []float32, j int) float64 {
	if l.sparse {
		return smoothed(float32(hit(classOf(y) == j)), l.smoothing, len(p))
	}
	return smoothed(y[j], l.smoothing, len(p))
}

func (l clippedCategorical) value(_ int, p, y []float32) (sum float64) {
	total := kernel.Sum(p)
	for j, end := l.support(p, y); j < end; j++ {
		if label := l.label(p, y, j); label != 0 {
			q, _ := clip(p[j] / total)
			sum -= float64(label * fmath.Log(q))
		}
	}
	return sum
}

// gradient: (Σ_k u_k - u_j/q_j) / Σ_k p_k, where u is the label times the slope of the clipping.
func (l clippedCategorical) gradient(_ int, p, y, d []float32) {
	total := kernel.Sum(p)
	var mass float64
	clear(d)
	for j, end := l.support(p, y); j < end; j++ {
		if label := l.label(p, y, j); label != 0 {
			q, slope := clip(p[j] / total)
			u := label * slope / float64(total)
			mass += u
			d[j] = float32(u / q)
		}
	}
	for j := range d {
		d[j] = float32(mass) - d[j]
	}
}

// jaxAbsoluteError is absoluteError with the slope -1 where the output equals its label.
type jaxAbsoluteError struct{ absoluteError }

func (l jaxAbsoluteError) gradient(i int, p, y, d []float32) {
	l.absoluteError.gradient(i, p, y, d)
	for j, slope := range d {
		if slope == 0 {
			d[j] = -1 / float32(len(y))
		}
	}
}
