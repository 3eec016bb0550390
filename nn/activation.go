package nn

import (
	"cmp"
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Activation applies an activation function to its input.
type Activation struct {
	Function string `yaml:"kind" json:"kind"` // activation function, one of [Activations]
	Place    `yaml:",inline"`
}

// NewActivation returns a layer that applies the named activation function.
func NewActivation(function string) *Activation { return &Activation{Function: function} }

func (*Activation) Kind() string { return "activation" }

// Validate implements [LayerSpec].
func (a *Activation) Validate() error {
	return cmp.Or(field.Given("kind", a.Function, field.Either(Activations())), checkActivation("kind", a.Function))
}

func checkActivation(name, function string) error {
	return field.OneOf(name, function, Activations()...)
}

func (a *Activation) add(b *builder) error { return b.activate(a.Function) }

// activation is either an element-wise function with its gradient, or an operation that add appends. The zero value is the
// identity.
type activation struct {
	apply func(y, x []float32)
	// gradient sets dx to dy times the derivative, which it computes from v. v is the input if ofInput. Otherwise it is the output,
	// and the function may run in place.
	gradient func(dx, dy, v []float32)
	ofInput  bool

	add func(b *builder) error
}

// byOutput is an activation whose derivative is computed from its output.
func byOutput(apply func(y, x []float32), gradient func(dx, dy, y []float32)) activation {
	return activation{apply: apply, gradient: gradient}
}

// byInput is an activation whose derivative is computed from its input.
func byInput(apply func(y, x []float32), gradient func(dx, dy, x []float32)) activation {
	return activation{apply: apply, gradient: gradient, ofInput: true}
}

// activate appends an activation function.
func (b *builder) activate(function string) error {
	a := activations[function]
	if function == "gelu" && numerics.Float64GELU.In(b.numerics) {
		a = byInput(kernel.GELU, kernel.GELUGrad)
	}
	if function == "swish" && numerics.Float64Swish.In(b.numerics) {
		a = byInput(kernel.Swish, kernel.SwishGrad)
	}
	if function == "relu" {
		switch p := b.last().(type) { // these operations can fuse the relu
		case affine:
			if p.adapter.rank == 0 { // an adapter's output must be added before the relu
				p.relu = true
				return b.replace(operation{plan: p, name: function})
			}
		case conv:
			p.relu = true
			return b.replace(operation{plan: p, name: function})
		case depthwise:
			p.relu = true
			return b.replace(operation{plan: p, name: function})
		}
	}
	switch {
	case a.add != nil:
		return a.add(b)
	case a.apply != nil:
		return b.pointwise(function, a)
	}
	return nil
}

// pointwise appends an element-wise function.
func (b *builder) pointwise(name string, a activation) error {
	if p, ok := b.last().(batchNorm); ok && p.endWith(name, a) {
		return b.replace(operation{plan: p, name: name})
	}
	p := pointwise{activation: a, width: b.width, inPlace: b.reusable && !a.ofInput}
	return b.push(operation{plan: p, name: name, packed: true})
}

// pointwise is y = f(x), element by element.
type pointwise struct {
	activation
	width   int
	inPlace bool // y overwrites x

	x, y []float32
}

func (p pointwise) bind(mem *arena, maxBatch int) op {
	if !p.inPlace {
		mem.output(maxBatch * p.width)
	}
	return &p
}

func (p *pointwise) forward(w *Workspace, x []float32) []float32 {
	p.x, p.y = x, x
	if !p.inPlace {
		p.y = w.output(len(x))
	}
	w.apply(p.apply, p.y, x)
	return p.y
}

func (p *pointwise) backward(w *Workspace, dy []float32) []float32 {
	v := p.y
	if p.ofInput {
		v = p.x
	}
	w.apply2(p.gradient, dy, dy, v)
	return dy
}

func addSoftmax(b *builder) error {
	last := len(b.shape) - 1
	s := softmax{width: b.shape[last], inPlace: b.reusable, spare: b.reusable}
	if s.width == 1 {
		return errors.New("softmax needs at least 2 units, got 1: its output would always be 1 (use sigmoid for a single unit)")
	}
	s.rows = b.width / s.width
	return b.push(operation{plan: s, name: "softmax", packed: true})
}

// softmax is y_j = exp(x_j - max x) / Σ_k exp(x_k - max x) over each row of a sample.
// It keeps the maximum and the sum for the loss, which is computed from x.
//
//	x, y [n·rows, width]
type softmax struct {
	rows, width int
	inPlace     bool // y overwrites x
	spare       bool // the loss may write its gradient over x

	x, y     []float32
	max, sum []float32 // [n·rows]
}

func (s softmax) bind(mem *arena, maxBatch int) op {
	rows := maxBatch * s.rows
	if !s.inPlace {
		s.y = mem.take(rows * s.width)
	}
	s.max, s.sum = mem.take(rows), mem.take(rows)
	return &s
}

func (s *softmax) forward(w *Workspace, x []float32) []float32 {
	if s.inPlace {
		s.y = x
	}
	s.x = x
	pass(w, len(x)/s.width, s, s.y[:len(x)], x, func(s *softmax, p part) {
		kernel.Softmax(p.rows(p.dst, s.width), p.rows(p.src, s.width), p.rows(s.max, 1), p.rows(s.sum, 1))
	})
	return s.y[:len(x)]
}

// backward: dx_j = y_j · (dy_j - Σ_k dy_k·y_k). The product of two float32 is exact in float64, so the sum is rounded once per
// term.
func (s *softmax) backward(w *Workspace, dy []float32) []float32 {
	pass(w, len(dy)/s.width, s, dy, nil, (*softmax).gradient)
	return dy
}

func (s *softmax) gradient(p part) {
	for i := p.lo; i < p.hi; i++ {
		d, y := row(p.dst, i, s.width), row(s.y, i, s.width)
		var dot float64
		for k, g := range d {
			dot += float64(float64(g) * float64(y[k]))
		}
		for j, g := range d {
			d[j] = float32(y[j] * (g - float32(dot)))
		}
	}
}
