package nn

import (
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// LeakyReLU returns x if x > 0, and NegativeSlope·x otherwise. The activation function leaky_relu, unlike this layer,
// has a fixed slope of 0.2.
type LeakyReLU struct {
	NegativeSlope float64 `yaml:"negative_slope" json:"negative_slope"` // slope for negative inputs, at least 0
	// Whether the gradient at an input of exactly 0 is 1, as in JAX, instead of the negative slope, as in PyTorch and
	// TensorFlow.
	UnitSlopeAtZero bool `yaml:"unit_slope_at_zero,later,omitempty" json:"unit_slope_at_zero,omitempty"`
	Place           `yaml:",inline"`
}

// PReLU is a leaky ReLU with learned slopes (He et al. 2015). It returns x if x > 0, and alpha·x otherwise. By default,
// its tensor "alpha" has the shape of the input.
type PReLU struct {
	AlphaInitializer string      `yaml:"alpha_initializer" json:"alpha_initializer"`                    // initializer of the slopes, one of [Initializers]
	AlphaRegularizer Regularizer `yaml:"alpha_regularizer,omitempty" json:"alpha_regularizer,omitzero"` // regularizer of the slopes, see [Regularizer]
	SharedAxes       []int       `yaml:"shared_axes,omitempty" json:"shared_axes,omitempty"`            // the axes, counted from 1, along which the slopes are shared. For example, [1, 2] results in one slope per channel
	Common           `yaml:",inline"`
}

// NewLeakyReLU returns a layer with Keras' default slope.
func NewLeakyReLU() *LeakyReLU { return &LeakyReLU{NegativeSlope: 0.3} }

// NewPReLU returns a layer with Keras' defaults: one slope per input value, initialized to 0.
func NewPReLU() *PReLU { return &PReLU{AlphaInitializer: "zeros", Common: defaultCommon} }

func (*LeakyReLU) Kind() string { return "leaky_relu" }
func (*PReLU) Kind() string     { return "prelu" }

// Validate implements [LayerSpec].
func (l *LeakyReLU) Validate() error {
	return field.Check(l.NegativeSlope >= 0 && float32(l.NegativeSlope) <= math.MaxFloat32, "negative_slope", l.NegativeSlope, "at least 0")
}

// Validate implements [LayerSpec].
func (p *PReLU) Validate() error {
	return errors.Join(
		checkInitializer("alpha_initializer", p.AlphaInitializer),
		p.AlphaRegularizer.validate("alpha_regularizer"),
		checkName(p.Name),
	)
}

func (l *LeakyReLU) add(b *builder) error {
	if l.UnitSlopeAtZero {
		return b.pointwise(b.kind, leakyWithUnitSlope(float32(l.NegativeSlope)))
	}
	return b.pointwise(b.kind, leaky(float32(l.NegativeSlope)))
}

// leaky returns the leaky relu with a slope. Its gradient uses the sign of the output, which equals that of the input.
func leaky(slope float32) activation {
	return byOutput(
		func(y, x []float32) { kernel.LeakyReLU(y, x, slope) },
		func(dx, dy, y []float32) { kernel.LeakyReLUGrad(dx, dy, y, slope) },
	)
}

// leakyWithUnitSlope returns the leaky relu whose derivative at 0 is 1.
//
// Its gradient uses the output, so that it can run in place, unless the slope is so small that a normal negative input
// may result in -0. A subnormal input that does counts as 0, as it does in JAX.
func leakyWithUnitSlope(slope float32) activation {
	a := leaky(slope)
	a.gradient = func(dx, dy, v []float32) { kernel.LeakyReLUUnitGrad(dx, dy, v, slope) }
	a.ofInput = slope < 0x1p-23
	return a
}

func (p *PReLU) add(b *builder) error {
	shape := slices.Clone(b.shape)
	for _, axis := range p.SharedAxes {
		if err := field.Check(axis >= 1 && axis <= len(shape), "shared_axes", p.SharedAxes, "axes from 1 to %d of input shape %s", len(shape), shapeString(b.shape)); err != nil {
			return err
		}
		shape[axis-1] = 1
	}
	ops, _, err := operands([][]int{b.shape, shape})
	if err != nil {
		return field.Check(false, "shared_axes", p.SharedAxes, "adjacent axes")
	}
	o := prelu{slopes: ops[1], width: b.width, inner: b.inner(), frozen: b.frozen}
	if o.alpha, err = b.tensor("alpha", p.AlphaInitializer, shape...); err != nil {
		return err
	}
	b.regularize(p.AlphaRegularizer)
	return b.push(operation{plan: o, name: b.kind, reusable: true, flops: int64(b.width)})
}

// prelu: see [PReLU]. alpha is first broadcast to the shape of a sample.
//
//	x, y [n, width]
type prelu struct {
	alpha         Tensor
	slopes        operand // how alpha is broadcast
	width         int
	inner, frozen bool

	x, y []float32
	a    []float32 // [width] alpha
	sum  []float32 // [width] its gradient
	part []float32 // [width]
}

func (p prelu) bind(mem *arena, maxBatch int) op {
	p.y = mem.take(maxBatch * p.width)
	p.a, p.sum, p.part = mem.take(p.width), mem.take(p.width), mem.take(p.width)
	return &p
}

func (p *prelu) forward(w *Workspace, x []float32) []float32 {
	p.x = x
	p.slopes.spread(w, 1, p.a, p.alpha.of(w.params))
	pass(w, w.n, p, p.y[:len(x)], x, func(p *prelu, at part) {
		for i := at.lo; i < at.hi; i++ {
			kernel.PReLU(row(at.dst, i, p.width), row(at.src, i, p.width), p.a)
		}
	})
	return p.y[:len(x)]
}

func (p *prelu) backward(w *Workspace, dy []float32) []float32 {
	clear(p.sum)
	pass(w, p.width, p, dy, p.x, func(p *prelu, at part) { // by columns, since sum is a chain over the samples
		for i := range at.w.n {
			d, x := at.rows(at.dst[i*p.width:], 1), at.rows(at.src[i*p.width:], 1)
			if !p.frozen {
				kernel.PReLUSlopeGrad(at.rows(p.sum, 1), d, x)
			}
			if p.inner {
				kernel.PReLUGrad(d, d, x, at.rows(p.a, 1))
			}
		}
	})
	if !p.frozen {
		copy(p.alpha.of(w.grads), p.slopes.gather(w, 1, p.sum, p.part))
		w.final(p.alpha)
	}
	if !p.inner {
		return nil
	}
	return dy
}
