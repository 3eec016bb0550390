package nn

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Projection computes y = x·W + b for each timestep, like EinsumDense in Keras. Unlike [Dense], it reads all axes of a
// timestep and can output several, so it splits features into attention heads, or merges heads into features. Its
// tensor "kernel" has the shape of an input timestep followed by OutputShape. With UseBias, it also has "bias".
type Projection struct {
	OutputShape       []int  `yaml:"output_shape" json:"output_shape"`             // the shape of an output timestep, such as [heads, dim] or [features]
	UseBias           bool   `yaml:"use_bias" json:"use_bias"`                     // whether the layer uses a bias vector
	KernelInitializer string `yaml:"kernel_initializer" json:"kernel_initializer"` // initializer of the kernel, one of [Initializers]
	BiasInitializer   string `yaml:"bias_initializer" json:"bias_initializer"`     // initializer of the bias, one of [Initializers]

	KernelRegularizer Regularizer `yaml:"kernel_regularizer,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of the kernel, see [Regularizer]
	Adapted           `yaml:",inline"`
	Common            `yaml:",inline"`
}

// NewProjection returns a projection with the defaults of [NewDense].
func NewProjection(outputShape ...int) *Projection {
	return &Projection{OutputShape: outputShape, UseBias: true, KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon}
}

func (*Projection) Kind() string { return "projection" }

// Validate implements [LayerSpec].
func (p *Projection) Validate() error {
	if len(p.OutputShape) == 0 {
		return field.Missing("output_shape", "a shape such as [8, 64]")
	}
	return errors.Join(
		field.Check(slices.Min(p.OutputShape) >= 1 && slices.Max(p.OutputShape) <= maxUnits, "output_shape", p.OutputShape, "axes from 1 to %d", maxUnits),
		checkInitializer("kernel_initializer", p.KernelInitializer),
		checkInitializer("bias_initializer", p.BiasInitializer),
		p.KernelRegularizer.validate("kernel_regularizer"),
		p.Adapted.validate("lora_"),
	)
}

// shape returns that of the output for a sequence.
func (p *Projection) shape(steps int) []int { return append([]int{steps}, p.OutputShape...) }

func (p *Projection) add(b *builder) error {
	if _, err := b.project(namedLayer{spec: p, name: b.name}); err != nil {
		return err
	}
	return b.setShape(p.shape(b.shape[0]), true)
}

// project appends projections of the current sample as one operation, which concatenates their results. The layers have their full
// names. It returns the shape, the parameters and the FLOPs of each.
func (b *builder) project(layers ...namedLayer) (rows []Row, err error) {
	if len(b.shape) < 2 {
		return nil, b.wantSequence()
	}
	steps := b.shape[0]
	p := projections{in: b.width / steps, rows: steps, inner: b.inner(), frozen: b.frozen}
	flops := int64(0)
	for _, l := range layers {
		spec, before := l.spec.(*Projection), b.m.params
		b.name = l.name
		c, err := spec.columns(b, p.in)
		if err != nil {
			return nil, err
		}
		c.at, c.follows = p.width, len(p.parts) > 0 && p.parts[len(p.parts)-1].int8
		p.parts, p.width = append(p.parts, c), p.width+c.units
		own := int64(steps)*int64(2*c.kernel.Len+c.bias.Len) + c.adapter.flops(steps)
		rows = append(rows, Row{Output: spec.shape(steps), Params: b.m.params - before, FLOPs: own})
		flops = flops + own
	}
	return rows, b.push(operation{
		plan: p, name: "projection", shape: []int{steps, p.width}, reusable: true, ownGradient: true, keepsTime: true, packed: true, flops: flops,
	})
}

// columns takes the layer's tensors for the given number of inputs.
func (p *Projection) columns(b *builder, in int) (c columns, err error) {
	if c.kernel, err = b.tensor("kernel", p.KernelInitializer, slices.Concat(b.shape[1:], p.OutputShape)...); err != nil {
		return c, err
	}
	b.regularize(p.KernelRegularizer)
	if p.UseBias {
		if c.bias, err = b.tensor("bias", p.BiasInitializer, p.OutputShape...); err != nil {
			return c, err
		}
	}
	c.linear = b.linear(c.kernel, c.bias, in, false)
	c.adapter, err = b.adapt(p.Adapted, c.kernel, in)
	b.separates(c.adapter.a, c.adapter.b)
	return c, err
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
	linear
	at      int
	adapter adapter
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
	for i := range p.parts {
		c := &p.parts[i]
		c.output(w, rows, x, y[c.at:], p.width, false)
		c.adapter.forward(w, rows, x, y[c.at:], p.width)
	}
	return y
}

func (p *projections) outputLen() int { return p.rows * p.width }

func (p *projections) needsOutput() bool { return false }

func (p *projections) restore(x, _ []float32) { p.x = x }

// backward: as for affine. The gradient of x is the sum over all columns in their order.
func (p *projections) backward(w *Workspace, dy []float32) []float32 {
	rows := len(dy) / p.width
	if !p.frozen {
		sums := w.work[:p.width]
		if slices.ContainsFunc(p.parts, func(c columns) bool { return c.bias.Len > 0 }) {
			w.scratch.SumRows(sums, dy, false)
		}
		for i := len(p.parts) - 1; i >= 0; i-- {
			c := p.parts[i]
			c.weightGradient(w, rows, p.x, dy[c.at:], p.width, false)
			copy(c.bias.of(w.grads), sums[c.at:])
		}
		w.final(p.parts[0].kernel)
	}
	var dx []float32
	if p.inner {
		dx = w.otherGrad(rows * p.in)
	}
	for i := range p.parts {
		c := &p.parts[i]
		if p.inner {
			c.inputGradient(w, rows, dy[c.at:], p.width, dx, i > 0)
		}
		c.adapter.backward(w, c.mask, p.x, dy[c.at:], p.width, dx)
	}
	if i := slices.IndexFunc(p.parts, func(c columns) bool { return c.adapter.rank > 0 }); i >= 0 {
		w.final(p.parts[i].adapter.a)
	}
	return dx
}
