package nn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// CustomLayer is a layer of another package: a pointer to a struct that embeds [Custom]. Its other fields
// have yaml tags, so that a job file can set them.
type CustomLayer interface {
	LayerSpec
	// Function returns what the layer computes of samples of a shape, or why it can't.
	Function(input []int) (*Function, error)

	custom() *Custom
}

// Custom makes a struct of another package a layer, with the fields that all layers have.
type Custom struct {
	Common `yaml:",inline"`
}

// NewCustom returns Custom with its defaults: the layer learns.
func NewCustom() Custom { return Custom{learning} }

func (c *Custom) custom() *Custom { return c }

func (*Custom) add(*builder) error { panic("nn: a custom layer without the method Function") }

// Function is what a [CustomLayer] computes of one sample. Several goroutines call its functions at the same time,
// for different samples, so they must not keep anything from one call to the next. Results have to be the same bits
// on every processor: see docs/guides/use-from-go.md.
type Function struct {
	Output  []int        // shape of a sample after the layer
	Weights []WeightSpec // the tensors that the layer learns
	FLOPs   int64        // operations for one sample, for the summary

	// Forward computes y from x. weights has the values of Weights.
	Forward func(weights [][]float32, x, y []float32)
	// Backward computes the gradient of the loss by x from dy, that by y. dx is nil if nobody needs it. It
	// adds the gradient by the weights to grads, which is nil for a frozen layer.
	Backward func(weights [][]float32, x, y, dy, dx []float32, grads [][]float32)
}

// WeightSpec describes a tensor of a custom layer.
type WeightSpec struct {
	Name        string // such as "kernel"
	Shape       []int
	Initializer string // one of [Initializers]
}

// RegisterLayer adds a kind of layer to those that jobs can name. make returns it with its defaults. It has to be called
// before jobs are read, by all programs that train together. It panics if this package has such a kind.
func RegisterLayer(make func() CustomLayer) {
	kind := make().Kind()
	register(layerKinds, "layer", kind, func() LayerSpec { return make() })
}

// CustomLoss is a loss of another package, for one sample.
type CustomLoss struct {
	Value    func(p, y []float32) float64 // p is the model's output, y the label
	Gradient func(p, y, d []float32)      // writes the derivative of Value by p to d
	Classes  bool                         // a label is a class number; else one number for each output
}

// RegisterLoss adds a loss to those that jobs can name. See [RegisterLayer].
func RegisterLoss(name string, l CustomLoss) {
	kind := numbers
	if l.Classes {
		kind = classNumber
	}
	register(losses, "loss", name, lossKind{"", kind, func(op, float64) loss { return customLoss{l} }})
}

type customLoss struct{ CustomLoss }

func (l customLoss) value(_ int, p, y []float32) float64 { return l.Value(p, y) }
func (l customLoss) gradient(_ int, p, y, d []float32)   { l.Gradient(p, y, d) }

// RegisterMetric adds a metric to those that jobs can name: the mean of value over samples. increases says that greater
// values are better. See [RegisterLayer].
func RegisterMetric(name string, increases bool, value func(p, y []float32) float64) {
	register(metrics, "metric", name, metricKind{increases, nil, func(*head) Metric { return mean(value) }})
}

// builtIn has the names of this package, which others can't take.
var builtIn = slices.Concat(LayerKinds(), Losses(), Metrics())

func register[T any](table map[string]T, what, name string, entry T) {
	if slices.Contains(builtIn, name) || name == "" {
		panic(fmt.Sprintf("nn: a custom %s can't be called %q", what, name))
	}
	table[name] = entry
}

// addCustom appends a layer of another package.
func (b *builder) addCustom(l CustomLayer) error {
	f, err := l.Function(slices.Clone(b.shape))
	if err != nil {
		return err
	}
	out, err := volume(f.Output)
	if err != nil {
		return fmt.Errorf("its output: %w", err)
	}
	p := function{Function: f, in: b.width, out: out, inner: b.inner(), frozen: b.frozen}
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

// check returns what is wrong with a tensor, of which others come before.
func (w WeightSpec) check(before []WeightSpec) error {
	if w.Name == "" || slices.ContainsFunc(before, func(b WeightSpec) bool { return b.Name == w.Name }) {
		return errors.New("want a name of its own")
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
	divide(w, w.scratch.Finely(kernel.Cost(w.n)*max(kernel.PassCost(f.out), kernel.Cost(f.FLOPs))), w.n, f, f.y, x, func(f *function, p part) {
		for i := p.lo; i < p.hi; i++ {
			y := row(p.dst, i, f.out)
			clear(y)
			f.Forward(f.weights, row(p.src, i, f.in), y)
		}
	})
	return f.y[:w.n*f.out]
}

// backward is not shared by threads: each sample adds to all gradients of the weights.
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
