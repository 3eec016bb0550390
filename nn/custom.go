package nn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// CustomLayer is a user-defined layer: a pointer to a struct that embeds [Custom], which [NewCustom] initializes.
//
// Its exported fields are saved in checkpoints, are part of the run fingerprint, and can be set in a job file, so they
// must not change during training. A field is named by its yaml tag, or else by its Go name in snake case. Unexported
// fields, functions and untagged values above 64 KiB cannot be saved; train.Task.Warnings names them. Tag a field
// yaml:"-" if it does not affect the result.
type CustomLayer interface {
	LayerSpec
	// Function returns the layer's computation for inputs of the given shape, or an error if it does not support that shape.
	Function(input []int) (*Function, error)

	custom() *Custom
}

// Custom is embedded in a user-defined layer. It provides the fields that all layers have.
type Custom struct {
	Common `yaml:",inline"`
}

// NewCustom returns a Custom with its defaults: the layer is trainable.
func NewCustom() Custom { return Custom{defaultCommon} }

func (c *Custom) custom() *Custom { return c }

func (*Custom) add(*builder) error { panic("nn: custom layer has no Function method") }

// Function is the computation of a [CustomLayer] for one sample. Forward and Backward are called concurrently for different
// samples, so they must be stateless. Their results must be bit-identical on every CPU: see docs/guides/use-from-go.md.
type Function struct {
	Output  []int        // output shape of one sample
	Weights []WeightSpec // the layer's trainable tensors
	FLOPs   int64        // floating-point operations per sample, for the summary

	// Forward computes the output y from the input x. weights holds the values of the tensors in Weights.
	Forward func(weights [][]float32, x, y []float32)
	// Backward computes dx, the gradient of the loss with respect to x, from dy, the gradient with respect to y. dx is nil if it is
	// not needed. Backward also adds the weight gradients to grads, which is nil for a frozen layer.
	Backward func(weights [][]float32, x, y, dy, dx []float32, grads [][]float32)
}

// WeightSpec describes a tensor of a custom layer.
type WeightSpec struct {
	Name        string // such as "kernel"
	Shape       []int
	Initializer string // one of [Initializers]
}

// RegisterLayer makes a custom layer available to jobs. make returns the layer with its defaults. Every program that takes part in
// a run must call RegisterLayer before it reads a job; it is not safe to call concurrently with other functions of this package.
// It panics if the kind is empty or built in.
func RegisterLayer(make func() CustomLayer) {
	kind := make().Kind()
	register(layerKinds, "layer", kind, func() LayerSpec { return make() })
}

// CustomLoss is a user-defined loss of one sample.
type CustomLoss struct {
	Value    func(p, y []float32) float64 // returns the loss for the model's output p and the label y
	Gradient func(p, y, d []float32)      // writes the gradient of Value with respect to p to d
	Classes  bool                         // the label is a class index; otherwise it has one value per output
}

// RegisterLoss makes a custom loss available to jobs. The rules of [RegisterLayer] apply.
func RegisterLoss(name string, l CustomLoss) {
	kind := NumericLabels
	if l.Classes {
		kind = ClassLabels
	}
	register(losses, "loss", name, lossKind{"", kind, func(op, float64) loss { return customLoss{l} }})
	customLosses[name] = l
}

var customLosses = map[string]CustomLoss{}

type customLoss struct{ CustomLoss }

func (l customLoss) value(_ int, p, y []float32) float64 { return l.Value(p, y) }
func (l customLoss) gradient(_ int, p, y, d []float32)   { l.Gradient(p, y, d) }

// RegisterMetric makes a custom metric available to jobs: the mean of value over all samples. increases indicates that higher
// values are better. The rules of [RegisterLayer] apply.
func RegisterMetric(name string, increases bool, value func(p, y []float32) float64) {
	register(metrics, "metric", name, metricKind{increases, nil, func(*head) Metric { return mean(value) }})
}

// builtIn holds the names that custom layers, losses and metrics must not use.
var builtIn = slices.Concat(LayerKinds(), Losses(), Metrics())

func register[T any](table map[string]T, what, name string, entry T) {
	if slices.Contains(builtIn, name) || name == "" {
		panic(fmt.Sprintf("nn: invalid name for a custom %s: %q is empty or built in", what, name))
	}
	table[name] = entry
}

// addCustom appends a custom layer.
func (b *builder) addCustom(l CustomLayer) error {
	f, err := l.Function(slices.Clone(b.shape))
	if err != nil {
		return err
	}
	if f == nil || f.Forward == nil {
		return errors.New("its Function has no Forward")
	}
	out, err := volume(f.Output)
	if err != nil {
		return fmt.Errorf("output: %w", err)
	}
	p := function{Function: f, in: b.width, out: out, inner: b.inner(), frozen: b.frozen}
	learns := len(f.Weights) > 0 && !p.frozen
	if f.Backward == nil && (p.inner || learns) {
		b.m.noBackward = fmt.Errorf("layer %s cannot be trained: its Function has no Backward", b.name)
	}
	for i, w := range f.Weights {
		if err := w.check(f.Weights[:i]); err != nil {
			return fmt.Errorf("tensor %q: %w", w.Name, err)
		}
		t, err := b.tensor(w.Name, w.Initializer, w.Shape...)
		if err != nil {
			return err
		}
		p.tensors = append(p.tensors, t)
	}
	return b.push(operation{plan: p, name: l.Kind(), shape: slices.Clone(f.Output), flops: f.FLOPs, ownGradient: true})
}

// CheckBackward returns an error if the model can only predict, because a custom layer or loss lacks a gradient that
// [Workspace.Backward] would need.
func (m *Model) CheckBackward() error {
	for _, h := range m.heads {
		if l, custom := customLosses[h.loss]; custom && (l.Value == nil || l.Gradient == nil) {
			return fmt.Errorf("the loss %s needs both Value and Gradient for training", h.loss)
		}
	}
	return m.noBackward
}

// check validates a tensor, given the tensors before it.
func (w WeightSpec) check(before []WeightSpec) error {
	if w.Name == "" || slices.ContainsFunc(before, func(b WeightSpec) bool { return b.Name == w.Name }) {
		return errors.New("the name must be non-empty and unique")
	}
	_, err := volume(w.Shape)
	return cmp.Or(checkName(w.Name), err, checkInitializer("initializer", w.Initializer))
}

// function is the operation of a custom layer.
//
//	x [n, in]   y [n, out]
type function struct {
	*Function
	in, out       int
	tensors       []Tensor
	inner, frozen bool

	x, y           []float32
	weights, grads [][]float32
}

func (f function) bind(mem *arena, maxBatch int) op {
	f.y = mem.take(maxBatch * f.out)
	f.weights, f.grads = make([][]float32, len(f.tensors)), make([][]float32, len(f.tensors))
	return &f
}

func (f *function) forward(w *Workspace, x []float32) []float32 {
	f.x = x
	for i, t := range f.tensors {
		f.weights[i] = t.of(w.params)
	}
	divide(w, w.scratch.Dynamic(kernel.Cost(w.n)*max(kernel.PassCost(f.out), kernel.Cost(f.FLOPs))), w.n, f, f.y, x, func(f *function, p part) {
		for i := p.lo; i < p.hi; i++ {
			y := row(p.dst, i, f.out)
			clear(y)
			f.Forward(f.weights, row(p.src, i, f.in), y)
		}
	})
	return f.y[:w.n*f.out]
}

// backward runs on one thread, because each sample adds to all weight gradients.
func (f *function) backward(w *Workspace, dy []float32) (dx []float32) {
	for i, t := range f.tensors {
		f.weights[i], f.grads[i] = t.of(w.params), t.of(w.grads)
		if !f.frozen {
			clear(f.grads[i])
		}
	}
	grads := f.grads
	if f.frozen {
		grads = nil
	}
	if f.inner {
		dx = w.otherGrad(w.n * f.in)
	}
	for i := range w.n {
		var d []float32
		if f.inner {
			d = row(dx, i, f.in)
			clear(d)
		}
		f.Backward(f.weights, row(f.x, i, f.in), row(f.y, i, f.out), row(dy, i, f.out), d, grads)
	}
	if len(f.tensors) > 0 && !f.frozen {
		w.final(f.tensors[0])
	}
	return dx
}
