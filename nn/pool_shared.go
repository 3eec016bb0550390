package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// sharedMax is a global max pooling whose equal maxima share the gradient, as in all backends of Keras. Ties are common:
// padding, a relu and a layer of zeros all cause them.
//
//	x [n, H·W·C]   y [n, C]
type sharedMax struct {
	shape kernel.Pool

	y     []float32
	isMax []float32 // like x: 1 where a value is the maximum of its channel, and otherwise 0
	count []float32 // like y: the number of such values
}

func (m sharedMax) bind(mem *arena, maxBatch int) op {
	m.y, m.count = mem.take(maxBatch*m.shape.C), mem.take(maxBatch*m.shape.C)
	m.isMax = mem.take(maxBatch * poolIn(m.shape))
	return &m
}

func (m *sharedMax) forward(w *Workspace, x []float32) []float32 {
	y := m.y[:w.n*m.shape.C]
	pass(w, w.n, m, y, x, func(m *sharedMax, p part) {
		in, channels := poolIn(m.shape), m.shape.C
		for i := p.lo; i < p.hi; i++ {
			x, y := row(p.src, i, in), row(p.dst, i, channels)
			isMax, count := row(m.isMax, i, in), row(m.count, i, channels)
			m.shape.Max(x, y, count) // count takes the indices, which are not needed
			clear(count)
			clear(isMax)
			for lo := 0; lo < in; lo += channels {
				for c, v := range x[lo : lo+channels] {
					if v == y[c] {
						isMax[lo+c] = 1
						count[c]++
					}
				}
			}
		}
	})
	return y
}

// backward gives NaN for a channel whose maximum is NaN, since that equals none of its values.
func (m *sharedMax) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * poolIn(m.shape))
	pass(w, w.n, m, dx, dy, func(m *sharedMax, p part) {
		in, channels := poolIn(m.shape), m.shape.C
		for i := p.lo; i < p.hi; i++ {
			dx, isMax, count := row(p.dst, i, in), row(m.isMax, i, in), row(m.count, i, channels)
			shares := dx[:channels] // the first position is written last
			for c, d := range row(p.src, i, channels) {
				shares[c] = d / count[c]
			}
			for lo := in - channels; lo >= 0; lo -= channels {
				for c, share := range shares {
					dx[lo+c] = isMax[lo+c] * share
				}
			}
		}
	})
	return dx
}
