package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// sharedMax is a global max pooling whose equal maxima share the gradient, as in all backends of Keras. Ties are
// common: padding, a relu and a layer of zeros all cause them. Only backward looks for them, in x and y.
//
//	x [n, H·W·C]   y [n, C]
type sharedMax struct {
	shape kernel.Pool

	x, y  []float32
	spare []float32 // like y: scratch memory for each sample
}

func (m sharedMax) bind(mem *arena, maxBatch int) op {
	m.y, m.spare = mem.take(maxBatch*m.shape.C), mem.take(maxBatch*m.shape.C)
	return &m
}

func (m *sharedMax) forward(w *Workspace, x []float32) []float32 {
	m.x = x
	y := m.y[:w.n*m.shape.C]
	pass(w, w.n, m, y, x, func(m *sharedMax, p part) {
		in, channels := poolIn(m.shape), m.shape.C
		for i := p.lo; i < p.hi; i++ {
			m.shape.Max(row(p.src, i, in), row(p.dst, i, channels), row(m.spare, i, channels))
		}
	})
	return y
}

// backward treats each NaN as a maximum.
func (m *sharedMax) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * poolIn(m.shape))
	pass(w, w.n, m, dx, dy, func(m *sharedMax, p part) {
		in, channels := poolIn(m.shape), m.shape.C
		for i := p.lo; i < p.hi; i++ {
			dx, shares := row(p.dst, i, in), row(m.spare, i, channels)
			m.markMaxima(dx, i)
			kernel.SumRows(shares, dx, false)
			kernel.Divide(shares, row(p.src, i, channels), shares)
			kernel.MulRows(dx, dx, shares)
		}
	})
	return dx
}

// markMaxima sets marks to 1 where a value of sample i is the maximum of its channel, and otherwise to 0.
func (m *sharedMax) markMaxima(marks []float32, i int) {
	channels := m.shape.C
	x, y, ones := row(m.x, i, len(marks)), row(m.y, i, channels), row(m.spare, i, channels)
	for at := range m.shape.H * m.shape.W {
		kernel.Fill(ones, 1)
		kernel.MaximumGrad(row(marks, at, channels), ones, row(x, at, channels), y)
	}
}
