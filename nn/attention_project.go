package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// projection describes one projection of attention, x·W + b. Its columns cover all heads.
type projection struct {
	name   string
	kernel []int // shape of W
	bias   []int // shape of b; nil if there is none
}

// projections returns the query, key and value projections for the given number of input features.
func (a *MultiHeadAttention) projections(values int) [3]projection {
	heads := func(name string, heads, dim int) projection {
		p := projection{name: name, kernel: []int{values, heads, dim}}
		if a.UseBias || a.QKVBias {
			p.bias = []int{heads, dim}
		}
		return p
	}
	return [3]projection{
		heads("query", a.NumHeads, a.KeyDim), heads("key", a.groups(), a.KeyDim), heads("value", a.groups(), a.valueDim()),
	}
}

// output returns the projection of the heads' results to the given number of features.
func (a *MultiHeadAttention) output(values int) projection {
	p := projection{name: "attention_output", kernel: []int{a.NumHeads, a.valueDim(), values}}
	if a.UseBias {
		p.bias = []int{values}
	}
	return p
}

// project appends projections of the current sample and concatenates their results.
func (b *builder) project(a *MultiHeadAttention, parts ...projection) error {
	steps := b.shape[0]
	p := projections{in: b.shape[1], rows: steps, inner: b.inner(), frozen: b.frozen}
	flops := int64(0)
	for _, part := range parts {
		k, err := b.tensor(part.name+"/kernel", a.KernelInitializer, part.kernel...)
		if err != nil {
			return err
		}
		b.regularize(a.KernelRegularizer)
		c := columns{at: p.width, units: k.Len / p.in, kernel: k}
		if part.bias != nil {
			if c.bias, err = b.tensor(part.name+"/bias", a.BiasInitializer, part.bias...); err != nil {
				return err
			}
		}
		own := a.Adapted
		if part.name != "query" && part.name != "value" {
			own = Adapted{}
		}
		if c.adapter, err = b.adapt(part.name, own, k, p.in); err != nil {
			return err
		}
		p.parts, p.width = append(p.parts, c), p.width+c.units
		flops += int64(steps)*int64(2*k.Len+c.bias.Len) + c.adapter.flops(steps)
	}
	return b.push(operation{
		plan: p, name: a.Kind(), shape: []int{steps, p.width}, reusable: true, ownGradient: true, keepsTime: true, packed: true, flops: flops,
	})
}

// projections computes several affine functions of one input and concatenates their results.
//
//	x [n·rows, in]   y [n·rows, width], of which columns at to at+units are x·kernel + bias
type projections struct {
	in, width, rows int
	parts           []columns
	inner, frozen   bool

	x []float32
}

type columns struct {
	at, units    int
	kernel, bias Tensor // bias has Len 0 if there is none
	adapter      adapter
}

func (p projections) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * p.rows * p.width)
	mem.share(p.width)
	p.parts = slices.Clone(p.parts) // a model is shared, memory is not
	for i := range p.parts {
		p.parts[i].adapter.bind(mem, maxBatch*p.rows)
	}
	return &p
}

func (p *projections) forward(w *Workspace, x []float32) []float32 {
	p.x = x
	rows := len(x) / p.in
	y := w.output(rows * p.width)
	for _, c := range p.parts {
		kernel.AffineColumns(&w.scratch, rows, c.units, p.in, x, c.kernel.of(w.params), c.bias.orNil(w.params), y[c.at:], p.width)
		c.adapter.forward(w, rows, x, y[c.at:], p.width)
	}
	return y
}

// backward: as for affine. The gradient of x is the sum over all columns in their order.
func (p *projections) backward(w *Workspace, dy []float32) []float32 {
	rows := len(dy) / p.width
	if !p.frozen {
		sums := w.work[:p.width]
		if p.parts[0].bias.Len > 0 {
			w.scratch.SumRows(sums, dy, false)
		}
		for i := len(p.parts) - 1; i >= 0; i-- {
			c := p.parts[i]
			kernel.Gemm(&w.scratch, true, false, p.in, c.units, rows, p.x, p.in, dy[c.at:], p.width, c.kernel.of(w.grads), c.units, false)
			copy(c.bias.of(w.grads), sums[c.at:])
		}
		w.final(p.parts[0].kernel)
	}
	var dx []float32
	if p.inner {
		dx = w.otherGrad(rows * p.in)
	}
	for i, c := range p.parts {
		if p.inner {
			kernel.Gemm(&w.scratch, false, true, rows, p.in, c.units, dy[c.at:], p.width, c.kernel.of(w.params), c.units, dx, p.in, i > 0)
		}
		c.adapter.backward(w, rows, p.x, dy[c.at:], p.width, dx)
	}
	if i := slices.IndexFunc(p.parts, func(c columns) bool { return c.adapter.rank > 0 }); i >= 0 {
		w.final(p.parts[i].adapter.a)
	}
	return dx
}
