package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// With [Spec.Keras] and a recurrent dropout, a sample has its own dropout masks for each gate. A row of recurrent.xs or
// recurrent.dropped then has one copy of its vector for each gate, side by side, and each gate needs a matrix product.

// perGate reports whether one of the layer's dropouts has a mask for each gate in the current pass.
func (r *recurrent) perGate(d *dropout) bool { return d.active && r.masks > 1 }

// gateColumns holds the sums of some consecutive gates, or their gradients, in rows that lie stride apart.
type gateColumns struct {
	values     []float32
	stride     int
	from, cols int // the columns of the weights that they belong to
}

func (r *recurrent) allGates(z []float32) gateColumns {
	return gateColumns{z, r.gates * r.u, 0, r.gates * r.u}
}

// fromColumn returns a matrix, which may have no rows, from a column of its first row on.
func fromColumn(x []float32, column int) []float32 { return x[min(column, len(x)):] }

// gateCopies writes the vector of each unpadded sample of the part to dst, under each mask. It returns these rows.
func (r *recurrent) gateCopies(p part, s int, d *dropout, dst []float32, vector func(sample int) []float32) []float32 {
	width := d.width / r.gates
	for i := p.lo; i < p.hi; i++ {
		if !r.real(s, i) {
			continue
		}
		x, copies := vector(i), row(dst, r.at(p.w, s, i), d.width)
		for gate := range r.gates {
			multiply(row(copies, gate, width), x, row(d.mask, i*r.gates+gate, width))
		}
	}
	return r.unpadded(p, dst, s, d.width)
}

// gateProducts multiplies each gate's copies by its weights, and writes or adds the products to z.
func (r *recurrent) gateProducts(p part, copies []float32, weights Tensor, z gateColumns, add bool) {
	n, width := len(z.values)/z.stride, weights.Shape[0]
	for c := 0; c < z.cols; c += r.u {
		gate := (z.from + c) / r.u
		kernel.Gemm(p.s, false, false, n, r.u, width, fromColumn(copies, gate*width), r.gates*width,
			weights.of(p.w.params)[gate*r.u:], r.gates*r.u, fromColumn(z.values, c), z.stride, add)
	}
}

// gateSums writes or adds the gradient of the weights of gateProducts.
func (r *recurrent) gateSums(w *Workspace, copies []float32, weights Tensor, dz gateColumns, add bool) {
	n, width := len(dz.values)/dz.stride, weights.Shape[0]
	for c := 0; c < dz.cols; c += r.u {
		gate := (dz.from + c) / r.u
		kernel.Gemm(&w.scratch, true, false, width, r.u, n, fromColumn(copies, gate*width), r.gates*width,
			fromColumn(dz.values, c), dz.stride, weights.of(w.grads)[gate*r.u:], r.gates*r.u, add)
	}
}

// gatesBack adds to the gradient of each vector of gateCopies. It takes the transposed weights, and overwrites the
// part's rows of spare.
func (r *recurrent) gatesBack(
	p part, s int, d *dropout, dz gateColumns, transposed, spare []float32, gradient func(sample int) []float32,
) {
	n, width := len(dz.values)/dz.stride, d.width/r.gates
	for c := 0; c < dz.cols; c += r.u {
		gate, product := (dz.from+c)/r.u, p.rows(spare, width)
		kernel.Gemm(p.s, false, false, n, width, r.u, fromColumn(dz.values, c), dz.stride,
			transposed[gate*r.u*width:], width, product, width, false)
		for i := p.lo; i < p.hi; i++ {
			if r.real(s, i) {
				addTo(gradient(i), multiply(product, product[:width], row(d.mask, i*r.gates+gate, width)))
				product = product[width:]
			}
		}
	}
}

// gateInputs is inputs with a mask for each gate.
func (r *recurrent) gateInputs(p part, bias, y []float32, lo, hi int) {
	for s := lo; s < hi; s++ {
		x := func(i int) []float32 { return r.vector(p.w, p.src, s, i, r.d) }
		z := r.unpadded(p, y, s, r.gates*r.u)
		r.gateProducts(p, r.gateCopies(p, s, &r.in, r.xs, x), r.kernel, r.allGates(z), false)
		if bias != nil {
			kernel.AddBias(z, bias)
		}
	}
}

// gateInputsBack is inputBack with a mask for each gate.
func (r *recurrent) gateInputsBack(p part, dz []float32, s int) {
	dx := func(i int) []float32 { return r.vector(p.w, p.dst, s, i, r.d) }
	for i := p.lo; i < p.hi; i++ {
		clear(dx(i))
	}
	r.gatesBack(p, s, &r.in, r.allGates(dz), r.wT, r.dxs, dx)
}
