package onnx

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

func (r *importer) sum(n *node) (*term, error) {
	x, c, err := r.withConstant(n)
	if err != nil || x == nil {
		return r.joined(n, &nn.Add{}, err)
	}
	if r.uses[x.name] == 1 && r.addBias(x, c) {
		return x, nil
	}
	return r.affine(n, x, []float32{1}, c)
}

func (r *importer) difference(n *node) (*term, error) {
	x, c, err := r.withConstant(n)
	if err != nil || x == nil {
		return r.joined(n, &nn.Subtract{}, err)
	}
	if n.isConstant(0) {
		return r.affine(n, x, []float32{-1}, c)
	}
	return r.affine(n, x, []float32{1}, scaled(c, -1))
}

func (r *importer) product(n *node) (*term, error) {
	x, c, err := r.withConstant(n)
	if err == nil && x != nil {
		return r.affine(n, x, c, []float32{0})
	}
	if t := r.gated(n); t != nil {
		return t, nil
	}
	return r.joined(n, &nn.Multiply{}, err)
}

// gated recognizes x·sigmoid(x), which is swish, and x·hard_sigmoid(x).
func (r *importer) gated(n *node) *term {
	if len(n.Input) != 2 {
		return nil
	}
	for i := range 2 {
		x, gate := r.terms[n.Input[i]], r.terms[n.Input[1-i]]
		if x == nil || gate == nil {
			return nil
		}
		fused := map[string]string{"sigmoid": "swish", "hard_sigmoid": "hard_swish"}[gate.function]
		if fused != "" && gate.of == x && gate.layer == "" && r.uses[gate.name] == 1 {
			r.uses[x.name]-- // the two uses become one
			return r.apply(fused, x)
		}
	}
	return nil
}

func (r *importer) quotient(n *node) (*term, error) {
	x, c, err := r.withConstant(n)
	if err != nil {
		return nil, err
	}
	if x == nil || n.isConstant(0) {
		return nil, errors.New("the divisor must be a constant")
	}
	inverse := make([]float32, len(c))
	for i, v := range c {
		inverse[i] = 1 / v
	}
	return r.affine(n, x, inverse, []float32{0})
}

func (r *importer) max(n *node) (*term, error)  { return r.joined(n, &nn.Maximum{}, nil) }
func (r *importer) mean(n *node) (*term, error) { return r.joined(n, &nn.Average{}, nil) }

// withConstant returns the inputs of a binary operator of which one is a constant, either scalar or per-channel. x is nil if neither
// is a constant.
func (r *importer) withConstant(n *node) (x *term, c []float32, err error) {
	i := slices.IndexFunc(n.Input, func(in string) bool { return r.terms[in] != nil && r.terms[in].constant != nil })
	if i < 0 || len(n.Input) != 2 {
		return nil, nil, nil
	}
	if x, err = n.samples(1 - i); err != nil {
		return nil, nil, err
	}
	c, shape := n.constant(i)
	if n.err != nil || len(c) == 1 {
		return r.settled(x), c, n.err
	}
	if x.order == viewed {
		x = r.arranged(x, orderFor(shape[len(shape)-1] > 1))
	}
	for len(shape) > 0 && shape[0] == 1 {
		shape = shape[1:]
	}
	want := x.dims()[:1]
	switch x.order {
	case first, pooled:
		want = append([]int{want[0]}, slices.Repeat([]int{1}, len(x.dims())-1)...)
	case unitColumn:
		want = []int{want[0], 1}
	case plain:
		want = x.shape[len(x.shape)-1:]
	}
	if !slices.Equal(shape, want) {
		return nil, nil, fmt.Errorf("constant %q has shape %v, expected a scalar or one value per channel: %v", n.Input[i], shape, want)
	}
	return x, c, nil
}

// affine computes x·factor + shift, with scalar or per-channel constants.
func (r *importer) affine(n *node, x *term, factor, shift []float32) (*term, error) {
	isNot := func(v float32) func(float32) bool { return func(x float32) bool { return x != v } }
	if !slices.ContainsFunc(factor, isNot(1)) && !slices.ContainsFunc(shift, isNot(0)) {
		return x, nil
	}
	switch {
	case x.data && r.uses[x.name] == 1 && len(factor) == 1 && math.Abs(float64(float64(factor[0])*255)-1) < 1e-6:
		r.note("the file divides pixels by 255; this is omitted, because dlnode already does it when it loads images")
		r.pixels = true
		return &term{layer: x.layer, order: x.order, shape: x.shape}, nil
	case x.data && len(x.shape) == 3:
		r.note("the file rescales its input; dlnode loads pixels from 0 to 1, so uncomment the first rescaling layer of the job if the file expects pixels from 0 to 255")
	case len(factor) > 1 || len(shift) > 1:
		r.note("per-channel constants, such as those of a folded batch normalization, became rescaling layers, which are not trained")
	}
	l := &nn.Rescaling{Scale: numbersOf(x.reorder(factor, 1)), Offset: numbersOf(x.reorder(shift, 1))}
	return r.as(l, moduleOf(n.Name), x.order, x.shape, x), nil
}

func numbersOf(x []float32) nn.Numbers {
	out := make(nn.Numbers, len(x))
	for i, v := range x {
		out[i] = shortest(v + 0) // no -0
	}
	return out
}

// joined appends a layer that merges its inputs elementwise.
func (r *importer) joined(n *node, l nn.LayerSpec, err error) (*term, error) {
	if err != nil {
		return nil, err
	}
	terms, err := r.all(n)
	if err != nil {
		return nil, err
	}
	if len(terms) == 1 {
		return terms[0], nil
	}
	x := *terms[0]
	for _, t := range terms[1:] {
		if !compatible(&x, t) {
			return nil, fmt.Errorf("incompatible input shapes %v and %v", x.dims(), t.dims())
		}
		if len(t.shape) > len(x.shape) {
			x.order, x.shape = t.order, t.shape
		}
		x.shape = slices.Clone(x.shape)
		for i := range t.shape { // from the end
			own := &x.shape[len(x.shape)-1-i]
			*own = max(*own, t.shape[len(t.shape)-1-i])
		}
		x.nonNegative = x.nonNegative && t.nonNegative
	}
	out := r.as(l, moduleOf(n.Name), x.order, x.shape, terms...)
	_, difference := l.(*nn.Subtract)
	out.nonNegative = x.nonNegative && !difference
	return out, nil
}

// compatible reports whether the elements of two terms correspond in both ONNX's layout and dlnode's.
func compatible(a, b *term) bool {
	images := func(t *term) bool { return t.order == first || t.order == pooled || t.order == unitColumn }
	if images(a) && images(b) && len(a.dims()) == len(b.dims()) {
		return true
	}
	return a.order == b.order && len(a.shape) == len(b.shape) && (a.order == plain || slices.Equal(a.shape, b.shape))
}
