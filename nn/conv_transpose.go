package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Conv2DTranspose applies a transposed 2D convolution, which upsamples images. The operation is the gradient of
// [Conv2D] with respect to its input. Its tensors are "kernel" [height, width, filters, channels] and "bias" [filters].
//
// With "same" padding, the output height is height · stride. With "valid" padding, it is height · stride + max(kernel
// height - stride, 0).
//
// If OutputPadding is set, the output size is computed as in Keras. Let n = (height - 1) · stride + output_padding. With "valid"
// padding, the output height is n + kernel height. With "same" padding, it is n + 1 if the kernel height is odd, and n otherwise.
// The output width is computed in the same way.
type Conv2DTranspose struct {
	Filters           int         `yaml:"filters" json:"filters"`                                                // number of output channels
	KernelSize        Pair        `yaml:"kernel_size" json:"kernel_size"`                                        // height and width of the convolution window
	Strides           Pair        `yaml:"strides" json:"strides"`                                                // strides along height and width
	Padding           string      `yaml:"padding" json:"padding"`                                                // "valid" for no padding, or "same" to pad evenly with zeros
	OutputPadding     *Pair       `yaml:"output_padding,later,omitempty" json:"output_padding,omitempty"`        // number of rows and columns added at the end of the output, which must be less than the strides; by default, it is inferred from the padding
	DilationRate      Pair        `yaml:"dilation_rate" json:"dilation_rate"`                                    // dilation rate along height and width, for a dilated convolution
	Activation        string      `yaml:"activation" json:"activation"`                                          // activation function, one of [Activations]
	UseBias           bool        `yaml:"use_bias" json:"use_bias"`                                              // whether the layer uses a bias vector
	KernelInitializer string      `yaml:"kernel_initializer" json:"kernel_initializer"`                          // initializer of the kernel, one of [Initializers]
	BiasInitializer   string      `yaml:"bias_initializer" json:"bias_initializer"`                              // initializer of the bias, one of [Initializers]
	KernelRegularizer Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of the kernel, see [Regularizer]
	Common            `yaml:",inline"`
}

// NewConv2DTranspose returns a transposed convolution with Keras' defaults.
func NewConv2DTranspose(filters int, size Pair, activation string) *Conv2DTranspose {
	return &Conv2DTranspose{
		Filters: filters, KernelSize: size, Strides: Pair{1, 1}, Padding: "valid", DilationRate: Pair{1, 1}, Activation: activation,
		UseBias: true, KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*Conv2DTranspose) Kind() string { return "conv2d_transpose" }

// Validate implements [LayerSpec].
func (c *Conv2DTranspose) Validate() error {
	return errors.Join(
		checkUnits("filters", c.Filters),
		checkPair("kernel_size", c.KernelSize),
		checkPair("strides", c.Strides),
		checkPadding(c.Padding),
		c.checkOutputPadding(),
		checkPair("dilation_rate", c.DilationRate),
		checkActivation("activation", c.Activation),
		checkInitializer("kernel_initializer", c.KernelInitializer),
		checkInitializer("bias_initializer", c.BiasInitializer),
		c.KernelRegularizer.validate("kernel_regularizer"),
		checkName(c.Name),
	)
}

func (c *Conv2DTranspose) checkOutputPadding() error {
	if c.OutputPadding == nil {
		return nil
	}
	p, s := *c.OutputPadding, c.Strides
	return field.Check(p[0] >= 0 && p[0] < s[0] && p[1] >= 0 && p[1] < s[1], "output_padding", p, "at least 0 and less than strides (%v)", s)
}

func (c *Conv2DTranspose) add(b *builder) error {
	h, w, channels, err := b.image(2)
	if err != nil {
		return err
	}
	g := kernel.Conv{
		OH: h, OW: w, F: channels, C: c.Filters, KH: c.KernelSize[0], KW: c.KernelSize[1], SH: c.Strides[0], SW: c.Strides[1],
		DH: c.DilationRate[0], DW: c.DilationRate[1],
	}
	reach := dilated(c.KernelSize, c.DilationRate)
	g.H, g.Top = c.grown(0, h, reach[0])
	g.W, g.Left = c.grown(1, w, reach[1])
	if g.H < 1 || g.W < 1 {
		return field.Check(false, "output_padding", *c.OutputPadding, "a larger value: the output would have %dx%d pixels", g.H, g.W)
	}
	t := transposedConv{shape: g, inner: b.inner(), frozen: b.frozen}
	t.kernel, err = b.tensor("kernel", c.KernelInitializer, g.KH, g.KW, g.C, g.F)
	if err != nil {
		return err
	}
	b.regularize(c.KernelRegularizer)
	if c.UseBias {
		if t.bias, err = b.tensor("bias", c.BiasInitializer, g.C); err != nil {
			return err
		}
	}
	t.sampleGroups = b.groupSamples(t.kernel, convIn(g)+convOut(g), h*w, leastGroupPixels)
	err = b.push(operation{
		plan: t, name: "conv2d_transpose without an activation", shape: []int{g.H, g.W, g.C}, reusable: true, ownGradient: true,
		flops: 2*int64(h*w)*int64(t.kernel.Len) + int64(g.H*g.W)*int64(t.bias.Len),
	})
	if err != nil {
		return err
	}
	return b.activate(c.Activation)
}

// grown returns the output length of an axis for windows of length k, and how far the first window extends before it.
func (c *Conv2DTranspose) grown(axis, in, k int) (out, before int) {
	stride := c.Strides[axis]
	windows := (in-1)*stride + k
	switch p := c.OutputPadding; {
	case c.Padding == "valid" && p == nil:
		return max(windows, in*stride), 0
	case c.Padding == "valid":
		return windows + p[axis], 0
	case p == nil:
		return in * stride, max(k-stride, 0) / 2
	default:
		cut := k - k%2 - p[axis]
		return windows - cut, max(cut, 0) / 2
	}
}

// transposedConv is a transposed convolution with its bias. shape is the convolution whose input is y and whose output
// is x.
//
//	x [n, OH·OW·F]   W [KH·KW·C, F]   b [C]   y [n, H·W·C]
type transposedConv struct {
	shape  kernel.Conv
	kernel Tensor
	bias   Tensor // Len 0: there is none
	inner  bool   // see builder.inner
	frozen bool

	sampleGroups sampleGroups

	x, y []float32
}

func (t transposedConv) bind(mem *arena, maxBatch int) op {
	t.y = mem.take(maxBatch * convIn(t.shape))
	mem.share(max(t.kernel.Len, t.sampleGroups.room(mem, maxBatch, t.kernel, t.bias)))
	return &t
}

// division returns how the samples are split among threads.
func (t *transposedConv) division(w *Workspace) kernel.Division { return w.bySamples(w.n, t.cost()) }

// cost estimates the time for one sample, of the forward pass or of one of the two gradients.
func (t *transposedConv) cost() kernel.Cost {
	return kernel.ProductCost(t.shape.OH, t.shape.OW, t.kernel.Len)
}

func (t *transposedConv) forward(w *Workspace, x []float32) []float32 {
	t.x = x
	t.shape.Flip(&w.scratch, w.work[:t.kernel.Len], t.kernel.of(w.params))
	divide(w, t.division(w), w.n, t, t.y, x, func(t *transposedConv, p part) {
		for i := p.lo; i < p.hi; i++ {
			y := row(p.dst, i, convIn(t.shape))
			t.shape.InputGrad(p.s, row(p.src, i, convOut(t.shape)), p.w.work[:t.kernel.Len], y)
			if t.bias.Len > 0 {
				kernel.AddBias(y, t.bias.of(p.w.params))
			}
		}
	})
	return t.y[:w.n*convIn(t.shape)]
}

// backward: dx is the convolution of dy. For the other gradients, see conv_backward.go.
func (t *transposedConv) backward(w *Workspace, dy []float32) (dx []float32) {
	if t.inner {
		dx = w.otherGrad(w.n * convOut(t.shape))
	}
	if !t.frozen {
		t.sampleGroups.begin(w, w.work, t.kernel, t.bias)
	}
	if d, suits := t.sampleGroups.division(w, t.cost()); suits {
		divide(w, d, t.sampleGroups.count, t, dx, dy, (*transposedConv).wholeGroups)
	} else {
		divide(w, t.division(w), w.n, t, dx, dy, (*transposedConv).propagate)
		t.learn(&w.scratch, dy, 0, w.n)
	}
	if !t.frozen {
		t.sampleGroups.finish(w, t.kernel, t.bias)
	}
	return dx
}

// wholeGroups computes all gradients for the groups of a part.
func (t *transposedConv) wholeGroups(p part) {
	samples := p
	for group := p.lo; group < p.hi; group++ {
		samples.lo, samples.hi = t.sampleGroups.first(group), t.sampleGroups.first(group+1)
		t.propagate(samples)
		t.learn(p.s, p.src, samples.lo, samples.hi)
	}
}

// propagate computes dx for the samples of a part, if it is needed.
func (t *transposedConv) propagate(p part) {
	for i := p.lo; i < p.hi && t.inner; i++ {
		dy, dx := row(p.src, i, convIn(t.shape)), row(p.dst, i, convOut(t.shape))
		t.shape.Forward(p.s, dy, t.kernel.of(p.w.params), nil, false, dx)
	}
}

// learn adds samples lo to hi to the gradients of their groups, unless the weights are frozen.
func (t *transposedConv) learn(s *kernel.Scratch, dy []float32, lo, hi int) {
	for lo < hi && !t.frozen {
		piece := t.sampleGroups.pieceAt(lo, hi)
		x, d := rows(t.x, lo, piece.hi, convOut(t.shape)), rows(dy, lo, piece.hi, convIn(t.shape))
		kernel.Convs{Conv: t.shape, N: piece.hi - lo}.WeightGrad(s, d, x, piece.kernel, piece.continues)
		piece.learnBias(s, d)
		lo = piece.hi
	}
}
