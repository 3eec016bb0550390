package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// DepthwiseConv2D applies a depthwise 2D convolution, in which each input channel is convolved with its own filters.
// Its tensors are "kernel" [height, width, channels, depth_multiplier] and "bias" [channels · depth_multiplier].
type DepthwiseConv2D struct {
	KernelSize           Pair        `yaml:"kernel_size" json:"kernel_size"`                                              // height and width of the convolution window
	Strides              Pair        `yaml:"strides" json:"strides"`                                                      // strides along height and width
	Padding              string      `yaml:"padding" json:"padding"`                                                      // "valid" for no padding, or "same" to pad evenly with zeros
	DepthMultiplier      int         `yaml:"depth_multiplier" json:"depth_multiplier"`                                    // number of output channels per input channel
	DilationRate         Pair        `yaml:"dilation_rate" json:"dilation_rate"`                                          // dilation rate along height and width, for a dilated convolution
	Activation           string      `yaml:"activation" json:"activation"`                                                // activation function, one of [Activations]
	UseBias              bool        `yaml:"use_bias" json:"use_bias"`                                                    // whether the layer uses a bias vector
	DepthwiseInitializer string      `yaml:"depthwise_initializer" json:"depthwise_initializer"`                          // initializer of the depthwise kernel, one of [Initializers]
	BiasInitializer      string      `yaml:"bias_initializer" json:"bias_initializer"`                                    // initializer of the bias, one of [Initializers]
	DepthwiseRegularizer Regularizer `yaml:"depthwise_regularizer,later,omitempty" json:"depthwise_regularizer,omitzero"` // regularizer of the depthwise kernel, see [Regularizer]
	Common               `yaml:",inline"`
}

// SeparableConv2D applies a depthwise separable convolution (Chollet 2017): a depthwise convolution followed by a
// pointwise (1×1) [Conv2D] that mixes the channels. Its tensors are "depthwise_kernel" [height, width, channels,
// depth_multiplier], "pointwise_kernel" [1, 1, channels · depth_multiplier, filters] and "bias" [filters].
type SeparableConv2D struct {
	Filters              int         `yaml:"filters" json:"filters"`                                                      // number of output channels
	KernelSize           Pair        `yaml:"kernel_size" json:"kernel_size"`                                              // height and width of the convolution window
	Strides              Pair        `yaml:"strides" json:"strides"`                                                      // strides along height and width
	Padding              string      `yaml:"padding" json:"padding"`                                                      // "valid" for no padding, or "same" to pad evenly with zeros
	DepthMultiplier      int         `yaml:"depth_multiplier" json:"depth_multiplier"`                                    // number of depthwise output channels per input channel
	DilationRate         Pair        `yaml:"dilation_rate" json:"dilation_rate"`                                          // dilation rate along height and width, for a dilated convolution
	Activation           string      `yaml:"activation" json:"activation"`                                                // activation function, one of [Activations]
	UseBias              bool        `yaml:"use_bias" json:"use_bias"`                                                    // whether the layer uses a bias vector
	DepthwiseInitializer string      `yaml:"depthwise_initializer" json:"depthwise_initializer"`                          // initializer of the depthwise kernel, one of [Initializers]
	PointwiseInitializer string      `yaml:"pointwise_initializer" json:"pointwise_initializer"`                          // initializer of the pointwise kernel, one of [Initializers]
	BiasInitializer      string      `yaml:"bias_initializer" json:"bias_initializer"`                                    // initializer of the bias, one of [Initializers]
	DepthwiseRegularizer Regularizer `yaml:"depthwise_regularizer,later,omitempty" json:"depthwise_regularizer,omitzero"` // regularizer of the depthwise kernel, see [Regularizer]
	PointwiseRegularizer Regularizer `yaml:"pointwise_regularizer,later,omitempty" json:"pointwise_regularizer,omitzero"` // regularizer of the pointwise kernel, see [Regularizer]
	Common               `yaml:",inline"`
}

// NewDepthwiseConv2D returns a depthwise convolution with Keras' defaults.
func NewDepthwiseConv2D(size Pair, activation string) *DepthwiseConv2D {
	return &DepthwiseConv2D{
		KernelSize: size, Strides: Pair{1, 1}, Padding: "valid", DepthMultiplier: 1, DilationRate: Pair{1, 1}, Activation: activation,
		UseBias: true, DepthwiseInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

// NewSeparableConv2D returns a separable convolution with Keras' defaults.
func NewSeparableConv2D(filters int, size Pair, activation string) *SeparableConv2D {
	return &SeparableConv2D{
		Filters: filters, KernelSize: size, Strides: Pair{1, 1}, Padding: "valid", DepthMultiplier: 1, DilationRate: Pair{1, 1}, Activation: activation,
		UseBias: true, DepthwiseInitializer: "glorot_uniform", PointwiseInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*DepthwiseConv2D) Kind() string { return "depthwise_conv2d" }
func (*SeparableConv2D) Kind() string { return "separable_conv2d" }

// Validate implements [LayerSpec].
func (c *DepthwiseConv2D) Validate() error {
	return errors.Join(
		checkPair("kernel_size", c.KernelSize),
		checkPair("strides", c.Strides),
		checkPadding(c.Padding),
		checkUnits("depth_multiplier", c.DepthMultiplier),
		checkPair("dilation_rate", c.DilationRate),
		checkActivation("activation", c.Activation),
		checkInitializer("depthwise_initializer", c.DepthwiseInitializer),
		checkInitializer("bias_initializer", c.BiasInitializer),
		c.DepthwiseRegularizer.validate("depthwise_regularizer"),
		checkName(c.Name),
	)
}

// Validate implements [LayerSpec].
func (c *SeparableConv2D) Validate() error {
	return errors.Join(
		checkUnits("filters", c.Filters),
		c.depthwise().Validate(),
		checkInitializer("pointwise_initializer", c.PointwiseInitializer),
		c.PointwiseRegularizer.validate("pointwise_regularizer"),
	)
}

// depthwise returns the depthwise half of the layer, with the fields common to both halves.
func (c *SeparableConv2D) depthwise() *DepthwiseConv2D {
	return &DepthwiseConv2D{
		KernelSize: c.KernelSize, Strides: c.Strides, Padding: c.Padding, DepthMultiplier: c.DepthMultiplier, DilationRate: c.DilationRate,
		Activation: c.Activation, DepthwiseInitializer: c.DepthwiseInitializer, BiasInitializer: c.BiasInitializer,
		DepthwiseRegularizer: c.DepthwiseRegularizer, Common: c.Common,
	}
}

func (c *DepthwiseConv2D) add(b *builder) error {
	p, shape, err := c.filters(b, 2, "kernel")
	if err != nil {
		return err
	}
	if c.UseBias {
		if p.bias, err = b.tensor("bias", c.BiasInitializer, p.shape.C*p.shape.M); err != nil {
			return err
		}
	}
	if err := b.filter(p, shape); err != nil {
		return err
	}
	return b.activate(c.Activation)
}

func (c *SeparableConv2D) add(b *builder) error { return c.over(b, 2) }

// over appends the convolutions for samples with the given number of spatial axes.
func (c *SeparableConv2D) over(b *builder, axes int) error {
	p, shape, err := c.depthwise().filters(b, axes, "depthwise_kernel")
	if err != nil {
		return err
	}
	if err := b.filter(p, shape); err != nil {
		return err
	}
	g, err := b.windows(axes, Pair{1, 1}, Pair{1, 1}, "valid")
	if err != nil {
		return err
	}
	mix := conv{shape: convOf(g, Pair{1, 1}, c.Filters), inner: b.inner(), frozen: b.frozen}
	if mix.kernel, err = b.tensor("pointwise_kernel", c.PointwiseInitializer, axesOf(axes, 1, 1, g.C, c.Filters)...); err != nil {
		return err
	}
	b.regularize(c.PointwiseRegularizer)
	if c.UseBias {
		if mix.bias, err = b.tensor("bias", c.BiasInitializer, c.Filters); err != nil {
			return err
		}
	}
	if err := b.convolve(mix, axesOf(axes, g.OH, g.OW, c.Filters)); err != nil {
		return err
	}
	return b.activate(c.Activation)
}

// filters returns a depthwise convolution with its kernel, and its output shape.
func (c *DepthwiseConv2D) filters(b *builder, axes int, name string) (p depthwise, shape []int, err error) {
	g, err := b.windows(axes, dilated(c.KernelSize, c.DilationRate), c.Strides, c.Padding)
	if err != nil {
		return p, nil, err
	}
	p = depthwise{inner: b.inner(), frozen: b.frozen, shape: kernel.Depthwise{
		H: g.H, W: g.W, C: g.C, KH: c.KernelSize[0], KW: c.KernelSize[1], M: c.DepthMultiplier, SH: g.SH, SW: g.SW,
		DH: c.DilationRate[0], DW: c.DilationRate[1], Top: g.Top, Left: g.Left, OH: g.OH, OW: g.OW,
	}}
	p.kernel, err = b.tensor(name, c.DepthwiseInitializer, axesOf(axes, p.shape.KH, p.shape.KW, g.C, p.shape.M)...)
	if err == nil {
		b.regularize(c.DepthwiseRegularizer)
	}
	return p, axesOf(axes, g.OH, g.OW, g.C*p.shape.M), err
}

// filter appends a depthwise convolution with the given output shape.
func (b *builder) filter(p depthwise, shape []int) error {
	return b.push(operation{
		plan: p, name: b.kind + " without an activation", shape: shape, reusable: true, ownGradient: true,
		flops: int64(p.shape.OH*p.shape.OW) * (2*int64(p.kernel.Len) + int64(p.bias.Len)),
	})
}

// depthwise is a depthwise convolution with fused bias and optional relu. It processes one sample at a time.
//
//	x [n, H·W·C]   W [KH·KW·C, M]   b [C·M]   y [n, OH·OW·C·M]
type depthwise struct {
	shape  kernel.Depthwise
	relu   bool
	kernel Tensor
	bias   Tensor // Len 0: there is none
	inner  bool   // see builder.inner
	frozen bool

	fusedNorms
	x, y []float32
}

func (d *depthwise) in() int  { return d.shape.H * d.shape.W * d.shape.C }
func (d *depthwise) out() int { return d.shape.OH * d.shape.OW * d.shape.C * d.shape.M }

func (d depthwise) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * d.out())
	return &d
}

func (d *depthwise) forward(w *Workspace, x []float32) []float32 {
	d.x, d.y = x, w.output(w.n*d.out())
	d.after.begin(w)
	division := w.scratch.Dynamic(kernel.Cost(w.n) * d.shape.Cost())
	if d.splitsInHalves(w) {
		division = division.Coarse()
	}
	divide(w, division, w.n, d, d.y, x, func(d *depthwise, p part) {
		in, out := d.in(), d.out()
		W, bias, band := d.kernel.of(p.w.params), d.bias.orNil(p.w.params), out
		if d.any() {
			band = bandOf(in, out)
		}
		for i := p.lo; i < p.hi; i++ {
			d.shape.Bands(band, func(g kernel.Depthwise, x0, x1, y0, y1 int) {
				g.Forward(p.s, d.input(p, p.src[i*in+x0:i*in+x1]), W, bias, d.relu, p.dst[i*out+y0:i*out+y1])
				d.after.observe(p, p.dst, i*out+y0, i*out+y1)
			})
		}
	})
	return d.y
}

func (d *depthwise) splitsInHalves(w *Workspace) bool {
	return w.splitsInHalves(d.shape.Cost(), d.in()+d.out())
}

func (d depthwise) readsAtOnce(int) int { return d.in() }

// backward: dW and db are accumulated sequentially over the pixels of all samples: see [gradientSteps].
func (d *depthwise) backward(w *Workspace, dy []float32) []float32 {
	in, b := d.in(), depthwiseBack{depthwise: d, dy: dy}
	if d.inner {
		b.dx = w.otherGrad(w.n * in)
	}
	if !d.frozen {
		b.dw = d.kernel.of(w.grads)
	}
	some, isHalved := w.samplesPerPass(d.shape.Cost(), in+d.out()), d.inner && !d.frozen && d.splitsInHalves(w)
	if isHalved {
		some = w.n
	}
	for ; b.first < w.n; b.first += some {
		end := min(b.first+some, w.n)
		n := end - b.first
		b.convInput = d.recompute(w, rows(d.x, b.first, end, in), d.frozen)
		if isHalved {
			inHalves(w, 1, b)
		} else {
			divide(w, w.scratch.Dynamic(kernel.Cost(n)*d.shape.Cost()), n, b, nil, nil, depthwiseBack.samples)
			b.learn(&w.scratch, b.first, end)
		}
		if d.inner {
			d.before.addGradients(&w.scratch, b.dx[:end*in], d.x[:end*in])
		}
	}
	if !d.frozen {
		if d.bias.Len > 0 {
			w.scratch.SumRows(d.bias.of(w.grads), dy, false)
		}
		w.final(d.kernel)
	}
	return b.dx
}

// depthwiseBack is the backward pass of a few samples at a time. It implements [gradientSteps].
type depthwiseBack struct {
	*depthwise
	dy []float32
	dx []float32 // nil if no operation before this one needs dx
	dw []float32 // nil if the weights are frozen

	convInput     // of the current samples
	first     int // index of the first of them
}

// samples computes all but the weight gradient.
func (d depthwiseBack) samples(p part) {
	for i := d.first + p.lo; i < d.first+p.hi; i++ {
		d.prepare(p, i, i+1)
		if d.inner {
			d.propagate(p, i, i+1)
		}
	}
}

func (d depthwiseBack) prepare(_ part, lo, hi int) {
	g, y := rows(d.dy, lo, hi, d.out()), rows(d.y, lo, hi, d.out())
	d.after.inputGrad(g, y)
	if d.relu {
		kernel.ReLUGrad(g, g, y)
	}
	d.fill(d.before, (lo-d.first)*d.in(), rows(d.x, lo, hi, d.in()))
}

func (d depthwiseBack) propagate(p part, lo, hi int) {
	in := d.in()
	for i := lo; i < hi; i++ {
		dx := row(d.dx, i, in)
		d.shape.InputGrad(p.s, row(d.dy, i, d.out()), d.kernel.of(p.w.params), dx)
		d.before.back(p, i*in, dx, d.activations((i-d.first)*in, in), row(d.x, i, in))
	}
}

func (d depthwiseBack) learn(s *kernel.Scratch, lo, hi int) {
	if !d.frozen {
		d.shape.WeightGrad(s, rows(d.read, lo-d.first, hi-d.first, d.in()), rows(d.dy, lo, hi, d.out()), d.dw, lo > 0)
	}
}

func (d depthwiseBack) beginHalf(part) gradientSteps { return d }
