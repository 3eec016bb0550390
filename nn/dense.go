package nn

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Dense is a fully connected layer that computes y = activation(x·W + b) over the last axis. All timesteps of a
// sequence share the weights. Its tensors are "kernel" [inputs, units] and, with UseBias, "bias" [units].
type Dense struct {
	Units             int    `yaml:"units" json:"units"`                           // number of output units
	Activation        string `yaml:"activation" json:"activation"`                 // activation function, one of [Activations]
	UseBias           bool   `yaml:"use_bias" json:"use_bias"`                     // whether the layer uses a bias vector
	KernelInitializer string `yaml:"kernel_initializer" json:"kernel_initializer"` // initializer of the kernel, one of [Initializers]
	BiasInitializer   string `yaml:"bias_initializer" json:"bias_initializer"`     // initializer of the bias, one of [Initializers]

	KernelRegularizer Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of the kernel, see [Regularizer]
	Adapted           `yaml:",inline"`
	Common            `yaml:",inline"`
}

// NewDense returns a dense layer with Keras' defaults: a glorot_uniform kernel and a zero-initialized bias.
func NewDense(units int, activation string) *Dense {
	return &Dense{
		Units: units, Activation: activation, UseBias: true,
		KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*Dense) Kind() string { return "dense" }

// Validate implements [LayerSpec].
func (d *Dense) Validate() error {
	return errors.Join(
		checkUnits("units", d.Units),
		checkActivation("activation", d.Activation),
		checkInitializer("kernel_initializer", d.KernelInitializer),
		checkInitializer("bias_initializer", d.BiasInitializer),
		d.KernelRegularizer.validate("kernel_regularizer"),
		d.Adapted.validate("lora_"),
		checkName(d.Name),
	)
}

func (d *Dense) add(b *builder) error {
	last := len(b.shape) - 1
	a := affine{rows: b.width / b.shape[last], inner: b.inner(), frozen: b.frozen}
	weights, bias, err := b.kernelAndBias(d.KernelInitializer, d.KernelRegularizer, d.UseBias, d.BiasInitializer, b.shape[last], d.Units)
	if err != nil {
		return err
	}
	a.linear = b.linear(weights, bias, b.shape[last], false)
	if a.adapter, err = b.adapt(d.Adapted, a.kernel, a.in); err != nil {
		return err
	}
	b.separates(weights, bias, a.adapter.a, a.adapter.b)
	if b.predictsTokens(d) {
		if a.tokens, err = b.adaptTokens(a.kernel, true); err != nil {
			return err
		}
	}
	err = b.push(operation{
		plan: a, name: "dense without an activation", shape: append(slices.Clone(b.shape[:last]), d.Units), reusable: true, ownGradient: true, keepsTime: last > 0, packed: true,
		flops: int64(a.rows)*(2*int64(a.in)*int64(a.units)+int64(a.bias.Len)) + a.adapter.flops(a.rows),
	})
	if err != nil {
		return err
	}
	return b.activate(d.Activation)
}

// affine is y = x·W + b, with an optional fused relu.
//
//	x [n·rows, in]   W [in, units]   b [units]   y [n·rows, units]
type affine struct {
	linear
	rows    int // of a sample
	relu    bool
	inner   bool // see builder.inner
	frozen  bool
	adapter adapter
	tokens  tokenAdapter

	band int // elements of dW that are computed at a time, if the workspace takes bands; 0: all
	x, y []float32
}

func (a affine) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * a.rows * a.units)
	a.adapter.bind(mem, maxBatch*a.rows)
	a.band = a.bandLen(maxBatch * a.rows)
	return &a
}

func (a *affine) forward(w *Workspace, x []float32) []float32 {
	a.x = x
	rows := len(x) / a.in
	a.y = w.output(rows * a.units)
	a.output(w, rows, x, a.y, a.units, a.relu)
	a.adapter.forward(w, rows, x, a.y, a.units)
	a.tokens.project(w, x, a.y, a.units)
	return a.y
}

func (a *affine) outputLen() int { return a.rows * a.units }

func (a *affine) needsOutput() bool { return a.relu }

func (a *affine) restore(x, y []float32) { a.x, a.y = x, y }

// backward: dW = xᵀ·dy, db = Σ dy over rows, dx = dy·Wᵀ.
func (a *affine) backward(w *Workspace, dy []float32) []float32 {
	rows := len(dy) / a.units
	if a.relu {
		w.apply2(kernel.ReLUGrad, dy, dy, a.y)
	}
	if !a.frozen {
		a.ownGradients(w, rows, dy)
	}
	a.tokens.weightGradients(w, &a.linear, a.x, dy)
	var dx []float32
	if a.inner {
		dx = w.otherGrad(rows * a.in)
		a.inputGradient(w, rows, dy, a.units, dx, false)
		a.tokens.inputGradient(w, dx, dy, a.units)
	}
	if a.adapter.rank > 0 {
		a.adapter.backward(w, a.mask, a.x, dy, a.units, dx)
		w.final(a.adapter.a)
	}
	return dx
}

// ownGradients computes the gradients of the layer's own kernel and bias.
func (a *affine) ownGradients(w *Workspace, rows int, dy []float32) {
	inBands := w.ready.bands && a.band > 0
	for r := range w.microbatches(a.mask, rows) {
		d := dy[r.lo*a.units : r.hi*a.units]
		if a.bias.Len > 0 {
			w.scratch.SumRows(a.bias.of(w.grads), d, false)
		}
		if !inBands {
			a.weightGradient(w, r.len(), a.x[r.lo*a.in:], d, a.units, false)
		}
	}
	if inBands {
		a.inBands(w, rows, dy)
	} else {
		w.final(a.kernel)
	}
}

// bandLen returns the number of elements in a band of dW for the given rows of dy. It returns 0 if bands don't help: if dW fits
// the L2 cache anyway, or if dy, which each band reads, doesn't, or would be quantized again for each band.
func (a *affine) bandLen(rows int) int {
	const (
		minBlockRows = 48 // four tiles of a product
		cached       = 1 << 17
	)
	if a.frozen || a.int8 || a.adapter.rank > 0 || a.kernel.Len <= cached || rows*a.units > cached {
		return 0
	}
	return (max(6*bandUnit, minBlockRows*a.units) + bandUnit - 1) / bandUnit * bandUnit
}

// inBands delivers dW from its end, one band at a time, or a few bands per thread at a time. A row that two bands share is
// computed twice.
func (a *affine) inBands(w *Workspace, rows int, dy []float32) {
	hi := a.kernel.Len
	if end := a.kernel.Off + hi; end < w.low {
		w.finalFrom(end)
	}
	for hi > 0 {
		d := w.scratch.Dynamic(kernel.ProductCost(hi, 1, rows))
		lo := max(0, (hi-1)/a.band+1-d.Parts()) * a.band
		if n := d.Parts()*a.band + 2*a.units; len(w.band) < n {
			w.band = make([]float32, n)
		}
		first, end := lo/a.units, (hi+a.units-1)/a.units
		divide(w, d, end-first, affineBand{a, first}, w.band, dy, affineBand.compute)
		w.deliver(a.kernel.Off+lo, w.band[lo-first*a.units:][:hi-lo])
		hi = lo
	}
}

// affineBand is a range of rows of dW.
type affineBand struct {
	*affine
	first int
}

func (a affineBand) compute(p part) {
	kernel.Gemm(p.s, true, false, p.hi-p.lo, a.units, len(p.src)/a.units, a.x[a.first+p.lo:], a.in, p.src, a.units, p.rows(p.dst, a.units), a.units, false)
}
