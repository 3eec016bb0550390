package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Model is a validated graph of operations and the layout of its parameters. It is immutable and safe for concurrent use.
type Model struct {
	input  int // values of one sample
	output int
	stages []*stage // the last one returns the output, if there is one
	heads  []*head
	widest int // values per sample that the gradients of the losses need in Workspace.grad
	masks  []maskPlan

	weighed   []*head // see WeighedOutputs
	exchanges []int   // see Exchanges

	recompute      bool // as in Spec
	sparse         bool // Spec.SparseSteps
	rowReaders     int  // operations that need all rows of their input: see unread.go
	sharesPrefixes bool // see prefix.go
	fuses          bool // see fuse.go
	siamese        bool // the loss compares texts
	texts          int  // in a sample, of which input and output describe one; 1 without Spec.Siamese

	vocabularies []vocabulary   // of the embeddings that the model begins with
	tables       []string       // the names of the tensors of embeddings
	shared       []sharedTensor // tensors that several operations use
	metrics      []Metric
	tensors      []Tensor
	starts       []string // initializer of each tensor
	rows         []Row
	params       int
	frozen       int      // how many of the params are
	held         []Tensor // tensors outside the parameter vector: see Spec.HoldFrozen
	quantizable  []linear // the 8-bit products of those
	adapted      []adapted
	noBackward   error // see CheckBackward

	sparseTables []SparseTable // see embedding_sparse.go
	sparseParams int           // how many of the params are in them
}

// Tensor is a named slice of the flat parameter vector: params[Off : Off+Len], row-major. Tensors are contiguous, in the order of
// the layers, except that sparse tables come last.
type Tensor struct {
	Name  string // such as "dense_1/kernel"
	Shape []int
	Off   int
	Len   int
	Use   Use

	Momentum    float64 // momentum of a Statistic's moving average, in [0, 1)
	Regularizer Regularizer
	Sparse      bool // it is one of [Model.SparseTables]
	Global      bool // it is a Statistic of the global batch, and not a mean over those of the microbatches

	held *heldTensor // nil if it is in the parameter vector
}

// Use says how a tensor is updated.
type Use byte

// A Weight is updated by the optimizer. A Frozen tensor never changes, and its gradient is zero. A Statistic is a moving average:
// Backward writes a batch statistic, times the number of samples, to its part of the gradient vector. The sum over batches divided
// by the total number of samples is the mean, towards which each step moves the tensor (see the package comment).
const (
	Weight Use = iota
	Frozen
	Statistic
)

// Row is a row of a model's summary.
type Row struct {
	Name   string // as in tensor names and errors
	Kind   string
	Output []int // output shape of one sample
	Params int
	Depth  int      // nesting depth: 1 for a top-level layer, 2 for a layer inside it, ...
	FLOPs  int64    // multiplications and additions with weights, per sample and forward pass
	Memory int64    // activation memory in training, in bytes per sample
	Inputs []string // names of its input layers; nil means the previous layer
}

// Limits on values of one sample, on trainable parameters (8 GiB) and on all parameters. A sequence inside a model may be larger, since the logits of
// a language model are never all in memory.
const (
	maxInput    = 1 << 30
	maxSequence = 1 << 40
	maxParams   = math.MaxInt32
	maxFrozen   = 1 << 38
)

// Build checks a spec against the shapes of one sample and its label, and returns the model. An error in a layer is a
// [*LayerError], and an error in a metric a [*MetricError].
func Build(spec Spec, input []int, target Target) (*Model, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	b, named, err := buildLayers(spec, input)
	if err != nil {
		return nil, err
	}
	if err := b.checkAdapters(); err != nil {
		return nil, err
	}
	return b.finished(spec, target, named)
}

// finished adds the loss and the metrics after the last layer, and returns the model.
func (b *builder) finished(spec Spec, target Target, named []namedLayer) (*Model, error) {
	b.seal()
	if err := b.finish(spec, target); err != nil {
		return nil, named[len(named)-1].wrap("", err)
	}
	if err := b.reached(); err != nil {
		return nil, err
	}
	if err := b.checkKerasMasks(); err != nil {
		return nil, err
	}
	b.m.planSumsInPlace()
	b.measure()
	b.account()
	b.m.sharesPrefixes, b.m.fuses = b.canSharePrefixes(), b.canFuse()
	b.m.exchanges = b.exchanges.inOrder()
	if err := b.addMetrics(spec); err != nil {
		return nil, err
	}
	return b.m, nil
}

// measure sets what the outputs of the model need, when all layers and outputs are there.
func (b *builder) measure() {
	for i, s := range b.m.stages {
		if s.mask >= 0 && (i == len(b.m.stages)-1 || slices.ContainsFunc(b.m.heads, func(h *head) bool { return h.stage == i })) {
			b.m.masks[s.mask].returned = true
		}
	}
	if !slices.ContainsFunc(b.m.heads, func(h *head) bool { return h.inLogits }) || len(b.m.heads) > 1 {
		b.m.widest = b.m.output
	}
}

// countOutputs returns the number of values that layers output for one sample of the given shape.
func countOutputs(layers []LayerSpec, input []int) (int, error) {
	b, _, err := buildLayers(Spec{Layers: layers}, input)
	if err != nil {
		return 0, err
	}
	return b.width, nil
}

// Tensors returns the tensors of the parameter vector. The caller must not modify the result.
func (m *Model) Tensors() []Tensor { return m.tensors }

// NumParams returns the length of the parameter vector.
func (m *Model) NumParams() int { return m.params }

// InputLen returns the number of values in one sample.
func (m *Model) InputLen() int { return m.texts * m.input }

// OutputLen returns the number of values that Forward returns per sample.
func (m *Model) OutputLen() int { return m.texts * m.output }

// TargetLen returns the number of values in one label.
func (m *Model) TargetLen() (n int) {
	for _, h := range m.heads {
		n += h.target.Len
	}
	return n
}

// Loss returns the name of the loss, or of the first output's loss if there are several.
func (m *Model) Loss() string { return m.heads[0].loss }

// Metrics returns the metrics in the spec's order, without the loss. The caller must not modify the result.
func (m *Model) Metrics() []Metric { return m.metrics }

// Summary returns one row per layer. The caller must not modify the result.
func (m *Model) Summary() []Row { return m.rows }

// volume returns the number of values of a shape.
func volume(shape []int) (int, error) { return volumeUpTo(maxInput, shape) }

func volumeUpTo(limit int, shape []int) (int, error) {
	n := 1
	for _, d := range shape {
		if d < 1 || d > limit/n {
			return 0, fmt.Errorf("input shape %s: every axis must be at least 1, with at most %d values in total", shapeString(shape), limit)
		}
		n *= d
	}
	if len(shape) == 0 {
		return 0, errors.New("input shape must have at least one axis")
	}
	return n, nil
}

// shapeString formats a shape, as in 28x28.
func shapeString(shape []int) string {
	s := make([]string, len(shape))
	for i, d := range shape {
		s[i] = strconv.Itoa(d)
	}
	return strings.Join(s, "x")
}

// of returns the tensor's part of a flat vector.
func (t Tensor) of(flat []float32) []float32 {
	if t.held != nil {
		return t.held.Float32
	}
	return flat[t.Off : t.Off+t.Len : t.Off+t.Len]
}

// orNil is like of, but returns nil for an absent tensor.
func (t Tensor) orNil(flat []float32) []float32 {
	if t.Len == 0 {
		return nil
	}
	return t.of(flat)
}
