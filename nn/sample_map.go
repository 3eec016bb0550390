package nn

// A sampleMap is a linear operation without parameters that maps each sample on its own, such as padding or upsampling.
//
//	x [n, in]   y [n, out]
type sampleMap struct {
	in, out int
	scratch int        // floats that apply and adjoint need
	apply   sampleFunc // computes y from x
	adjoint sampleFunc // computes dx from dy, which it may overwrite

	y []float32
}

// A sampleFunc computes one sample of dst from one of src.
type sampleFunc func(dst, src, scratch []float32)

// mapping returns the operation of the current layer for the plan of a sampleMap.
func (b *builder) mapping(p plan, shape ...int) operation {
	return operation{plan: p, name: b.kind, shape: shape, reusable: true, ownGradient: true}
}

func (m sampleMap) bind(mem *arena, maxBatch int) op {
	m.y = mem.take(maxBatch * m.out)
	mem.share(m.scratch)
	return &m
}

func (m *sampleMap) forward(w *Workspace, x []float32) []float32 {
	y := m.y[:w.n*m.out]
	pass(w, w.n, m, y, x, func(m *sampleMap, p part) {
		for i := p.lo; i < p.hi; i++ {
			m.apply(row(p.dst, i, m.out), row(p.src, i, m.in), p.work(m.scratch))
		}
	})
	return y
}

func (m *sampleMap) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * m.in)
	pass(w, w.n, m, dx, dy, func(m *sampleMap, p part) {
		for i := p.lo; i < p.hi; i++ {
			m.adjoint(row(p.dst, i, m.in), row(p.src, i, m.out), p.work(m.scratch))
		}
	})
	return dx
}
