package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Conv2D applies a 2D convolution to images of shape height × width × channels. Each output value is activation(Σ
// x·kernel + bias), where the sum is over a window of size KernelSize. Its tensors are "kernel" [height, width,
// channels/groups, filters] and "bias" [filters].
//
// If Padding is "valid", the image is not padded. With "same", it is padded with zeros for an output size of
// ceil(height/stride) × ceil(width/stride). An odd row is added at the bottom and an odd column on the right, as in
// TensorFlow.
type Conv2D struct {
	Filters           int    `yaml:"filters" json:"filters"`                       // number of filters (output channels)
	KernelSize        Pair   `yaml:"kernel_size" json:"kernel_size"`               // height and width of the convolution window
	Strides           Pair   `yaml:"strides" json:"strides"`                       // strides along height and width
	Padding           string `yaml:"padding" json:"padding"`                       // "valid" for no padding, or "same" to pad evenly with zeros
	Activation        string `yaml:"activation" json:"activation"`                 // activation function, one of [Activations]
	UseBias           bool   `yaml:"use_bias" json:"use_bias"`                     // whether the layer uses a bias vector
	KernelInitializer string `yaml:"kernel_initializer" json:"kernel_initializer"` // initializer of the kernel, one of [Initializers]
	BiasInitializer   string `yaml:"bias_initializer" json:"bias_initializer"`     // initializer of the bias, one of [Initializers]

	// Dilation rate along height and width, for a dilated convolution.
	DilationRate Pair `yaml:"dilation_rate,later,later=[1 1],omitempty,omitempty=[1 1]" json:"dilation_rate,omitzero"`
	// Number of groups into which the input channels and the filters are split. Each filter is applied only to the channels of its
	// group.
	Groups int `yaml:"groups,later,later=1,omitempty,omitempty=1" json:"groups,omitzero"`

	KernelRegularizer Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of the kernel, see [Regularizer]
	Common            `yaml:",inline"`
}

// NewConv2D returns a 2D convolution with Keras' defaults: stride 1, valid padding, a glorot_uniform kernel and a zero-initialized
// bias.
func NewConv2D(filters int, size Pair, activation string) *Conv2D {
	return &Conv2D{
		Filters: filters, KernelSize: size, Strides: Pair{1, 1}, Padding: "valid", Activation: activation,
		UseBias: true, KernelInitializer: "glorot_uniform", BiasInitializer: "zeros",
		DilationRate: Pair{1, 1}, Groups: 1, Common: defaultCommon,
	}
}

func (*Conv2D) Kind() string { return "conv2d" }

// Validate implements [LayerSpec].
func (c *Conv2D) Validate() error {
	return errors.Join(
		checkUnits("filters", c.Filters),
		checkPair("kernel_size", c.KernelSize),
		checkPair("strides", c.Strides),
		checkPadding(c.Padding),
		checkActivation("activation", c.Activation),
		checkInitializer("kernel_initializer", c.KernelInitializer),
		checkInitializer("bias_initializer", c.BiasInitializer),
		checkDilation(c.DilationRate),
		checkGroups(c.Groups, c.Filters),
		c.KernelRegularizer.validate("kernel_regularizer"),
		checkName(c.Name),
	)
}

// checkDilation accepts 0 to mean 1, for specs written before the field existed.
func checkDilation(rate Pair) error {
	if rate == (Pair{}) {
		return nil
	}
	return checkPair("dilation_rate", rate)
}

// checkGroups accepts 0 to mean 1, as checkDilation does.
func checkGroups(groups, filters int) error {
	return field.Check(groups == 0 || groups > 0 && filters%groups == 0, "groups", groups, "a divisor of filters (%d)", filters)
}

func (c *Conv2D) add(b *builder) error { return c.over(b, 2) }

// over appends the convolution for samples with the given number of spatial axes.
func (c *Conv2D) over(b *builder, axes int) (err error) {
	if c.Groups <= 1 && b.adaptsConv() {
		err = c.withAdapter(b, axes)
	} else {
		_, err = c.linear(b, axes)
	}
	if err != nil {
		return err
	}
	return b.activate(c.Activation)
}

// linear appends the convolution without its activation, and returns it.
func (c *Conv2D) linear(b *builder, axes int) (conv, error) {
	g, err := b.windows(axes, dilated(c.KernelSize, c.DilationRate), c.Strides, c.Padding)
	if err != nil {
		return conv{}, err
	}
	groups := max(c.Groups, 1)
	if g.C%groups != 0 {
		return conv{}, fmt.Errorf("input channels must be divisible by groups (%d), got input shape %s", groups, shapeString(b.shape))
	}
	p := conv{shape: convOf(g, c.KernelSize, c.Filters), inner: b.inner(), frozen: b.frozen}
	p.shape.DH, p.shape.DW, p.shape.Groups = c.DilationRate[0], c.DilationRate[1], groups
	b.fusePadding(&p.shape)
	p.winograd = b.usesWinograd(p.shape)
	weights := axesOf(axes, c.KernelSize[0], c.KernelSize[1], g.C/groups, c.Filters)
	p.kernel, p.bias, err = b.kernelAndBias(c.KernelInitializer, c.KernelRegularizer, c.UseBias, c.BiasInitializer, weights...)
	if err != nil {
		return conv{}, err
	}
	return p, b.convolve(p, axesOf(axes, g.OH, g.OW, c.Filters))
}

// convolve appends a convolution with the given output shape.
func (b *builder) convolve(p conv, shape []int) error {
	p.sampleGroups = p.groupSamples(b)
	return b.push(operation{
		plan: p, name: b.kind + " without an activation", shape: shape, reusable: true, ownGradient: true,
		flops: int64(p.shape.OH*p.shape.OW) * (2*int64(p.kernel.Len) + int64(p.bias.Len)),
	})
}

// dilated returns the effective size of a dilated window. A rate of 0 means 1.
func dilated(size, rate Pair) Pair {
	for i, r := range rate {
		size[i] += (size[i] - 1) * (max(r, 1) - 1)
	}
	return size
}

// conv is a convolution with fused bias and optional relu. It processes one sample at a time, or a few small ones together, so
// that inputs and outputs stay in the cache.
//
//	x [n, H·W·C]   W [KH·KW·C, F]   b [F]   y [n, OH·OW·F]
type conv struct {
	shape  kernel.Conv
	relu   bool
	kernel Tensor
	bias   Tensor // Len 0: there is none
	inner  bool   // see builder.inner
	frozen bool

	winograd bool // see conv_method.go

	sampleGroups sampleGroups

	fusedNorms
	x, y []float32

	weights         []float32 // during a forward pass, in the form that it needs
	transformedGrad []float32 // during a backward pass: the gradient of a group in Winograd's form
}

// convOf returns the convolution with the given kernel size and the window geometry of a pooling. For a 1×1 kernel the image is
// treated as a single row, which is faster.
func convOf(g kernel.Pool, size Pair, filters int) kernel.Conv {
	c := kernel.Conv{H: g.H, W: g.W, C: g.C, KH: size[0], KW: size[1], F: filters, SH: g.SH, SW: g.SW, Top: g.Top, Left: g.Left, OH: g.OH, OW: g.OW}
	if g.KH == 1 && g.KW == 1 && g.SH == 1 && g.SW == 1 {
		c.H, c.W, c.OH, c.OW = 1, g.H*g.W, 1, g.OH*g.OW
	}
	return c
}

// convIn and convOut are the numbers of values of a sample before and after a convolution.
func convIn(g kernel.Conv) int  { return g.H * g.W * g.C }
func convOut(g kernel.Conv) int { return g.OH * g.OW * g.F }

func (c conv) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * convOut(c.shape))
	mem.share(c.room(mem, maxBatch))
	return &c
}

// division returns how n samples are split among threads. Small samples are computed together, so they make few parts.
func (c *conv) division(w *Workspace, n int) kernel.Division {
	if c.hasFewPixels(w) {
		return kernel.Division{}
	}
	if c.splitsInHalves(w) {
		return kernel.Static(2)
	}
	d := w.bySamples(n, c.cost())
	if c.together() > 1 {
		return d.Coarse()
	}
	return d
}

// hasFewPixels reports whether the weights of a 1×1 convolution are much larger than its batch. Threads then split the
// weights, so that each reads only a part of them.
func (c *conv) hasFewPixels(w *Workspace) bool {
	g := c.shape
	isProduct := g.KH*g.KW*g.H*g.OH == 1 && g.W == g.OW && g.SW == 1 && g.Top+g.Left == 0
	return isProduct && c.together() > 1 && 2*w.n*(convIn(g)+convOut(g)) <= c.kernel.Len
}

// splitsInHalves is [Workspace.splitsInHalves], unless moving the weights between the caches costs more than moving
// the samples.
func (c *conv) splitsInHalves(w *Workspace) bool {
	floats, weights := convIn(c.shape)+convOut(c.shape), c.kernel.Len
	if c.winograd {
		weights = kernel.Winograd{Conv: c.shape}.FilterLen()
	}
	return weights <= w.n*floats && w.splitsInHalves(c.cost(), floats)
}

func (c *conv) forward(w *Workspace, x []float32) []float32 {
	c.x, c.y = x, w.output(w.n*convOut(c.shape))
	c.after.begin(w)
	c.prepareForward(w, w.work)
	divide(w, c.division(w, w.n), w.n, c, c.y, x, func(c *conv, p part) {
		c.pieces(p.lo, p.hi, func(g kernel.Convs, x0, x1, y0, y1 int) {
			c.convolve(p, g, c.input(p, p.src[x0:x1]), p.dst[y0:y1])
			c.after.observe(p, p.dst, y0, y1)
		})
	})
	return c.y
}

// pieces calls do for a few small samples at a time, or for one sample, or for bands of one if a normalization is fused.
func (c *conv) pieces(lo, hi int, do func(g kernel.Convs, x0, x1, y0, y1 int)) {
	in, out := convIn(c.shape), convOut(c.shape)
	if some := c.together(); some > 1 || !c.any() || c.winograd {
		for i := lo; i < hi; i += some {
			end := min(i+some, hi)
			do(kernel.Convs{Conv: c.shape, N: end - i}, i*in, end*in, i*out, end*out)
		}
		return
	}
	for i := lo; i < hi; i++ {
		c.shape.Bands(bandOf(in, out), func(g kernel.Conv, x0, x1, y0, y1 int) {
			do(kernel.Convs{Conv: g, N: 1}, i*in+x0, i*in+x1, i*out+y0, i*out+y1)
		})
	}
}

// readsAtOnce returns how many values of the input the operation reads at a time, at most.
func (c conv) readsAtOnce(maxBatch int) int {
	if c.winograd {
		return min(maxBatch, c.together()) * convIn(c.shape)
	}
	if c.together() > 1 {
		return maxBatch * convIn(c.shape)
	}
	return convIn(c.shape)
}

// backward: see conv_backward.go.
func (c *conv) backward(w *Workspace, dy []float32) []float32 {
	some := w.n // the direct weight gradient of small samples is faster for all at once
	if c.together() == 1 || c.winograd {
		some = c.samplesPerPass(w)
	}
	return convBack{conv: c, dy: dy}.run(w, some, w.work)
}

// samplesPerPass returns how many samples the backward pass takes at a time.
func (c *conv) samplesPerPass(w *Workspace) int {
	some := w.samplesPerPass(c.cost(), convIn(c.shape)+convOut(c.shape))
	if c.winograd {
		some = max(some, c.together()*w.scratch.Threads(kernel.Cost(w.n)*c.cost()))
	}
	return some
}

// convBack is the backward pass of a convolution, for a few samples at a time.
type convBack struct {
	*conv
	pooled *pooledConv // nil if there is no pooling
	dy     []float32
	dx     []float32 // nil if no operation before this one needs dx
	turned []float32 // the weights in the form that inputGrad needs; nil if propagate reads them in place

	convInput           // of the current samples
	first     int       // index of the first of them
	d         []float32 // their gradient at the convolution's output
}

// run returns dx. room is as in conv.room.
func (c convBack) run(w *Workspace, some int, room []float32) []float32 {
	c.turned = c.prepareBackward(w, room)
	if c.inner {
		c.dx = w.otherGrad(w.n * convIn(c.shape))
	}
	if c.hasFewPixels(w) && c.pooled == nil { // the product transposes the weights in its cache
		c.turned = nil
	} else if c.inner {
		c.turn(&w.scratch, c.turned, c.kernel.of(w.params))
	}
	if d, suits := c.sampleGroups.division(w, c.cost()); suits {
		divide(w, d, c.sampleGroups.count, c, nil, nil, convBack.wholeGroups)
		c.before.addGradients(&w.scratch, c.dx, c.x[:len(c.dx)])
	} else {
		c.stepByStep(w, some)
	}
	c.learned(w)
	return c.dx
}

// wholeGroups runs all steps for the groups of a part.
func (c convBack) wholeGroups(p part) {
	if c.pooled != nil && c.pooled.learnsInBands() {
		c.pooled.learnInBands(p, c.dy, c.sampleGroups.first(p.lo), c.sampleGroups.first(p.hi))
		return
	}
	last := c.sampleGroups.first(p.hi)
	for c.first = c.sampleGroups.first(p.lo); c.first < last; {
		end := c.sampleGroups.pieceAt(c.first, min(c.first+c.together(), last)).hi
		c.begin(p, end)
		c.prepare(c.first, end)
		if c.inner {
			c.propagate(p, c.first, end)
		}
		c.learn(p, end)
		c.first = end
	}
}

// stepByStep takes some samples at a time, and lets all threads share each step for them.
func (c convBack) stepByStep(w *Workspace, some int) {
	in, out := convIn(c.shape), convOut(c.shape)
	for ; c.first < w.n; c.first += some {
		end := min(c.first+some, w.n)
		n := end - c.first
		c.begin(w.whole(), end)
		d := c.division(w, n)
		if !c.inner {
			d = w.scratch.Dynamic(kernel.PassCost(n * out))
		}
		divide(w, d, n, c, nil, nil, convBack.samples)
		if !c.frozen {
			c.learn(w.whole(), end)
		}
		if c.inner {
			c.before.addGradients(&w.scratch, c.dx[:end*in], c.x[:end*in])
		}
	}
}

// begin gets the buffers for the samples from c.first to end.
func (c *convBack) begin(p part, end int) {
	if out := convOut(c.shape); c.pooled == nil {
		c.d = rows(c.dy, c.first, end, out)
	} else {
		c.d = p.buffer(workBuffer, p.w.work[:c.pooled.buffer()], (end-c.first)*out)
	}
	c.convInput = c.recompute(p, rows(c.x, c.first, end, convIn(c.shape)), c.frozen)
}

// samples computes d, read and dx.
func (c convBack) samples(p part) {
	some := 1
	if c.together() > 1 && c.pooled == nil {
		some = p.hi - p.lo
	}
	for i := c.first + p.lo; i < c.first+p.hi; i += some {
		c.prepare(i, i+some)
		if c.inner {
			c.propagate(p, i, i+some)
		}
	}
}

// gradient returns the part of d that belongs to some samples.
func (c convBack) gradient(lo, hi int) []float32 {
	return rows(c.d, lo-c.first, hi-c.first, convOut(c.shape))
}

func (c convBack) prepare(lo, hi int) {
	if c.pooled != nil {
		for i := lo; i < hi; i++ {
			from := row(c.pooled.from, i, poolOut(c.pooled.pool))
			c.pooled.pool.MaxGrad(c.pooled.gradient(c.dy, i), from, c.gradient(i, i+1))
		}
	} else {
		d, y := c.gradient(lo, hi), rows(c.y, lo, hi, convOut(c.shape))
		c.after.inputGrad(d, y)
		if c.relu {
			kernel.ReLUGrad(d, d, y)
		}
	}
	in := convIn(c.shape)
	c.fill(c.before, (lo-c.first)*in, rows(c.x, lo, hi, in))
}

func (c convBack) propagate(p part, lo, hi int) {
	in := convIn(c.shape)
	dx := rows(c.dx, lo, hi, in)
	if g := c.shape; c.turned == nil {
		weights := c.kernel.of(p.w.params)
		kernel.Gemm(p.s, false, true, (hi-lo)*g.W, g.C, g.F, c.gradient(lo, hi), g.F, weights, g.F, dx, g.C, false)
	} else {
		c.inputGrad(p.s, kernel.Convs{Conv: g, N: hi - lo}, c.gradient(lo, hi), c.turned, dx)
	}
	c.before.back(p, lo*in, dx, c.activations((lo-c.first)*in, len(dx)), rows(c.x, lo, hi, in))
}

// learn adds the samples from c.first to end.
func (c convBack) learn(p part, end int) {
	for lo := c.first; lo < end; {
		piece := c.sampleGroups.pieceAt(lo, end)
		read := rows(c.read, lo-c.first, piece.hi-c.first, convIn(c.shape))
		c.addGradient(p, piece, kernel.Convs{Conv: c.shape, N: piece.hi - lo}, read, c.gradient(lo, piece.hi))
		lo = piece.hi
	}
}

// pooledConv is a convolution fused with the max pooling after it. The convolution's output, which may be much larger than the
// pooling's, is not stored: only one band of its rows is in memory at a time.
//
//	x_i ──conv, bias, relu──► band ──max──► y_i, from_i
//	dx_i ◄──dW += , db += ─── band ◄─────── dy_i where y_i > 0
//
// The results are bit-identical to those of the separate operations: a pooled value is positive exactly if its source is, and all
// other values have zero gradient.
//
//	x [n, H·W·C]   y [n, OH·OW·C] of the pooling
type pooledConv struct {
	conv
	pool kernel.Pool

	rows int       // rows of y per band
	from []float32 // index of each maximum within its window
}

// bandFloats bounds the convolution's output for a band to an eighth of an L2 cache, unless a single row of y needs more.
const bandFloats = 1 << 16

func (c pooledConv) bind(mem *arena, maxBatch int) op {
	n := maxBatch * poolOut(c.pool)
	c.y, c.from = mem.take(n), mem.take(n)
	c.rows = c.pool.OH
	g := c.pool
	if c.divides() {
		c.rows = min(g.OH, max(1, bandFloats/(g.SH*g.W*g.C)))
	}
	mem.share(c.buffer() + c.room(mem, maxBatch))
	return &c
}

func (c pooledConv) readsAtOnce(int) int { return convIn(c.shape) }

// divides reports whether the convolution's output can be divided into bands: whether no two
// rows of windows overlap, and convolution and pooling see the same image. Bands would move Winograd's tiles.
func (c *pooledConv) divides() bool {
	return !c.winograd && c.pool.SH >= c.pool.KH && c.pool.H == c.shape.OH && c.pool.W == c.shape.OW
}

// buffer returns the scratch memory that bands need. The gradient of the input is computed for a whole sample at once.
func (c *pooledConv) buffer() (most int) {
	if c.inner {
		return lines(convOut(c.shape))
	}
	for p := 0; p < c.pool.OH; p += c.rows {
		most = max(most, convOut(c.band(p, c.rows).conv))
	}
	return lines(most)
}

// band is the part of both operations that produces some rows of y.
type band struct {
	conv   kernel.Conv
	pool   kernel.Pool
	x0, x1 int // its part of x
	y0, y1 int // its part of y
}

// band returns the band for the given number of rows of y, starting at row p. Rows of the convolution's output that are in no
// window belong to the preceding band.
func (c *pooledConv) band(p, rows int) band {
	if rows >= c.pool.OH {
		return band{c.shape, c.pool, 0, convIn(c.shape), 0, poolOut(c.pool)}
	}
	b := band{conv: c.shape, pool: c.pool}
	rows = min(rows, c.pool.OH-p)
	first, end := c.firstRow(p), c.firstRow(p+rows)
	b.pool.H, b.pool.OH = end-first, rows
	if p > 0 {
		b.pool.Top = 0
	}
	width := c.pool.OW * c.pool.C
	b.y0, b.y1 = p*width, (p+rows)*width

	b.conv, b.x0, b.x1 = c.shape.Rows(first, end)
	return b
}

// firstRow is the first row of the convolution's output that row p of y depends on.
func (c *pooledConv) firstRow(p int) int {
	switch p {
	case 0:
		return 0
	case c.pool.OH:
		return c.pool.H
	}
	return p*c.pool.SH - c.pool.Top
}

func (c *pooledConv) forward(w *Workspace, x []float32) []float32 {
	c.x = x
	c.prepareForward(w, w.work[c.buffer():])
	divide(w, w.bySamples(w.n, c.cost()), w.n, c, c.y, x, func(c *pooledConv, p part) {
		in, out := convIn(c.shape), poolOut(c.pool)
		for i := p.lo; i < p.hi; i++ {
			x, y, from := row(p.src, i, in), row(p.dst, i, out), row(c.from, i, out)
			for at := 0; at < c.pool.OH; at += c.rows {
				b := c.band(at, c.rows)
				m := p.work(convOut(b.conv))
				c.convolve(p, kernel.Convs{Conv: b.conv, N: 1}, c.input(p, x[b.x0:b.x1]), m)
				b.pool.Max(m, y[b.y0:b.y1], from[b.y0:b.y1])
			}
		}
	})
	return c.y[:w.n*poolOut(c.pool)]
}

// gradient returns the gradient of sample i before the relu. It overwrites dy.
func (c *pooledConv) gradient(dy []float32, i int) []float32 {
	d := row(dy, i, poolOut(c.pool))
	if c.relu {
		kernel.ReLUGrad(d, d, row(c.y, i, len(d)))
	}
	return d
}

func (c *pooledConv) backward(w *Workspace, dy []float32) []float32 {
	if some := c.samplesPerPass(w); !c.learnsInBands() || some > 1 {
		return convBack{conv: &c.conv, pooled: c, dy: dy}.run(w, some, w.work[c.buffer():])
	}
	c.prepareBackward(w, w.work[c.buffer():])
	if !c.frozen {
		c.learnInBands(w.whole(), dy, 0, w.n)
	}
	c.learned(w)
	return nil
}

// learnsInBands reports whether a thread needs only a band of the gradient at a time, which it does without dx.
func (c *pooledConv) learnsInBands() bool { return !c.inner && !c.winograd }

// learnInBands adds samples lo to hi, which are whole groups, to the gradient.
func (c *pooledConv) learnInBands(p part, dy []float32, lo, hi int) {
	for i := lo; i < hi; i++ {
		x, d, from := row(c.x, i, convIn(c.shape)), c.gradient(dy, i), row(c.from, i, poolOut(c.pool))
		piece := c.sampleGroups.pieceAt(i, i+1)
		for at := 0; at < c.pool.OH; at += c.rows {
			b := c.band(at, c.rows)
			m := p.work(convOut(b.conv))
			b.pool.MaxGrad(d[b.y0:b.y1], from[b.y0:b.y1], m)
			c.addGradient(p, piece, kernel.Convs{Conv: b.conv, N: 1}, c.input(p, x[b.x0:b.x1]), m)
			piece.continues = true
		}
	}
}
