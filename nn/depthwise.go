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
	p.sampleGroups = b.groupSamples(p.kernel, p.in()+p.out(), p.shape.OH*p.shape.OW, leastDepthwiseGroupPixels)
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

	sampleGroups sampleGroups

	fusedNorms
	x, y []float32
}

func (d *depthwise) in() int  { return d.shape.H * d.shape.W * d.shape.C }
func (d *depthwise) out() int { return d.shape.OH * d.shape.OW * d.shape.C * d.shape.M }

func (d depthwise) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * d.out())
	mem.share(d.sampleGroups.room(mem, maxBatch, d.kernel, d.bias))
	return &d
}

func (d *depthwise) forward(w *Workspace, x []float32) []float32 {
	d.x, d.y = x, w.output(w.n*d.out())
	d.after.begin(w)
	division := w.scratch.Dynamic(kernel.Cost(w.n) * d.shape.Cost())
	if w.splitsInHalves(d.shape.Cost(), d.in()+d.out()) {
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

func (d depthwise) readsAtOnce(int) int { return d.in() }

// backward: see conv_backward.go.
func (d *depthwise) backward(w *Workspace, dy []float32) []float32 {
	b := depthwiseBack{depthwise: d, dy: dy}
	if d.inner {
		b.dx = w.otherGrad(w.n * d.in())
	}
	if !d.frozen {
		d.sampleGroups.begin(w, w.work, d.kernel, d.bias)
	}
	if division, suits := d.sampleGroups.division(w, d.shape.Cost()); suits {
		divide(w, division, d.sampleGroups.count, b, nil, nil, depthwiseBack.wholeGroups)
		d.before.addGradients(&w.scratch, b.dx, d.x[:len(b.dx)])
	} else {
		b.stepByStep(w)
	}
	if !d.frozen {
		d.sampleGroups.finish(w, d.kernel, d.bias)
	}
	return b.dx
}

// depthwiseBack is the backward pass of a few samples at a time.
type depthwiseBack struct {
	*depthwise
	dy []float32
	dx []float32 // nil if no operation before this one needs dx

	convInput     // of the current samples
	first     int // index of the first of them
}

// wholeGroups runs all steps for the groups of a part.
func (d depthwiseBack) wholeGroups(p part) {
	for d.first = d.sampleGroups.first(p.lo); d.first < d.sampleGroups.first(p.hi); d.first++ {
		d.convInput = d.recompute(p, row(d.x, d.first, d.in()), d.frozen)
		d.sample(p, d.first)
		d.learn(p.s, d.first+1)
	}
}

// stepByStep takes some samples at a time, and lets all threads share each step for them.
func (d depthwiseBack) stepByStep(w *Workspace) {
	in := d.in()
	for some := w.samplesPerPass(d.shape.Cost(), in+d.out()); d.first < w.n; d.first += some {
		end := min(d.first+some, w.n)
		n := end - d.first
		d.convInput = d.recompute(w.whole(), rows(d.x, d.first, end, in), d.frozen)
		divide(w, w.scratch.Dynamic(kernel.Cost(n)*d.shape.Cost()), n, d, nil, nil, depthwiseBack.samples)
		if !d.frozen {
			d.learn(&w.scratch, end)
		}
		if d.inner {
			d.before.addGradients(&w.scratch, d.dx[:end*in], d.x[:end*in])
		}
	}
}

func (d depthwiseBack) samples(p part) {
	for i := p.lo; i < p.hi; i++ {
		d.sample(p, d.first+i)
	}
}

// sample prepares and propagates sample i.
func (d depthwiseBack) sample(p part, i int) {
	in, g, y := d.in(), row(d.dy, i, d.out()), row(d.y, i, d.out())
	d.after.inputGrad(g, y)
	if d.relu {
		kernel.ReLUGrad(g, g, y)
	}
	d.fill(d.before, (i-d.first)*in, row(d.x, i, in))
	if d.inner {
		dx := row(d.dx, i, in)
		d.shape.InputGrad(p.s, g, d.kernel.of(p.w.params), dx)
		d.before.back(p, i*in, dx, d.activations((i-d.first)*in, in), row(d.x, i, in))
	}
}

// learn adds the samples from d.first to end.
func (d depthwiseBack) learn(s *kernel.Scratch, end int) {
	for lo := d.first; lo < end; {
		piece := d.sampleGroups.pieceAt(lo, end)
		read, g := rows(d.read, lo-d.first, piece.hi-d.first, d.in()), rows(d.dy, lo, piece.hi, d.out())
		d.shape.WeightGrad(s, read, g, piece.kernel, piece.continues)
		piece.learnBias(s, g)
		lo = piece.hi
	}
}
