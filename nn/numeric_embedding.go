package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// NumericEmbedding gives each numeric feature a learned vector, with which the next layers can follow steep and narrow
// changes of the target (Gorishniy et al. 2022). The output is the input, followed by the vector of each feature. For a
// feature x, that is sin(2π·(x·frequency + phase))·kernel. Its tensors are "frequency" and "phase"
// [features, frequencies], and "kernel" [features, frequencies, output_dim].
type NumericEmbedding struct {
	// The size of the vector of a feature.
	OutputDim int `yaml:"output_dim" json:"output_dim"`
	// The number of sine waves of a feature.
	Frequencies int `yaml:"frequencies" json:"frequencies"`
	// The limit of the initial frequencies, in cycles per unit of the feature.
	MaxFrequency float64 `yaml:"max_frequency" json:"max_frequency"`
	// The indices of the features to embed, in ascending order. Without any, all are embedded. If the layer takes the
	// features of a table, directly or through activations, only its continuous features are: no categories, flags,
	// cycles or elements of vectors.
	Features []int `yaml:"features,omitempty" json:"features,omitempty"`
	Common   `yaml:",inline"`
}

// NewNumericEmbedding returns a layer with 16 waves and a vector of 4 values for each feature.
func NewNumericEmbedding() *NumericEmbedding {
	return &NumericEmbedding{OutputDim: 4, Frequencies: 16, MaxFrequency: 0.5, Common: defaultCommon}
}

func (*NumericEmbedding) Kind() string { return "numeric_embedding" }

// Validate implements [LayerSpec].
func (l *NumericEmbedding) Validate() error {
	const most = 1 << 12
	ascends, before := true, -1
	for _, i := range l.Features {
		ascends, before = ascends && i > before, i
	}
	isPositive := float32(l.MaxFrequency) > 0 && l.MaxFrequency <= math.MaxFloat32
	return errors.Join(
		field.Between("output_dim", l.OutputDim, 1, most),
		field.Between("frequencies", l.Frequencies, 1, most),
		field.Check(isPositive, "max_frequency", l.MaxFrequency, "a number above 0"),
		field.Check(ascends, "features", l.Features, "distinct indices from 0 on, in ascending order"),
		checkName(l.Name),
	)
}

func (l *NumericEmbedding) add(b *builder) (err error) {
	if len(b.shape) != 1 {
		return fmt.Errorf("the input must be a vector of features, but has the shape %s", shapeString(b.shape))
	}
	e := numericEmbedding{features: l.Features, in: b.width, waves: l.Frequencies, dim: l.OutputDim}
	e.inner, e.frozen = b.inner(), b.frozen
	if l.Features == nil {
		if err := b.prepare(e.in); err != nil {
			return err
		}
		for i := range e.in {
			e.features = append(e.features, i)
		}
	}
	n := len(e.features)
	if n == 0 { // a table may have no continuous feature
		return nil
	}
	if last := slices.Max(e.features); last >= e.in {
		return fmt.Errorf("features has the index %d, but the input has only %d features", last, e.in)
	}
	if e.frequency, err = b.tensor("frequency", within(l.MaxFrequency), n, e.waves); err != nil {
		return err
	}
	if e.phase, err = b.tensor("phase", within(0.5), n, e.waves); err != nil {
		return err
	}
	if e.kernel, err = b.tensor("kernel", within(1/math.Sqrt(float64(e.waves))), n, e.waves, e.dim); err != nil {
		return err
	}
	e.out = e.in + n*e.dim
	return b.push(operation{
		plan: e, name: b.kind, shape: []int{e.out}, reusable: true, ownGradient: true,
		flops: 2 * int64(e.frequency.Len+e.kernel.Len),
	})
}

// numericEmbedding is the operation of a [NumericEmbedding]. It computes one feature of all samples at a time, so that
// the waves stay in the cache. The backward pass computes them again.
//
//	x [n, in]   y [n, out]
type numericEmbedding struct {
	frequency, phase, kernel Tensor
	features                 []int
	in, out, waves, dim      int
	inner, frozen            bool

	x      []float32
	values []float32 // [n] one feature
	turns  []float32 // [n, waves] the arguments of its sines
	sines  []float32 // [n, waves] these, and then the gradients of the sines and of their arguments
}

func (e numericEmbedding) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * e.out)
	e.values, e.turns, e.sines = mem.take(maxBatch), mem.take(maxBatch*e.waves), mem.take(maxBatch*e.waves)
	return &e
}

// wavesOf computes the values, turns and sines of embedded feature k for n samples.
func (e *numericEmbedding) wavesOf(w *Workspace, k, n int) (values, turns, sines []float32) {
	values, turns, sines = e.values[:n], e.turns[:n*e.waves], e.sines[:n*e.waves]
	for i := range values {
		values[i] = e.x[i*e.in+e.features[k]]
	}
	frequency, phase := row(e.frequency.of(w.params), k, e.waves), row(e.phase.of(w.params), k, e.waves)
	kernel.Affine(&w.scratch, n, e.waves, 1, values, frequency, phase, turns, false)
	w.apply(kernel.Wave, sines, turns)
	return values, turns, sines
}

func (e *numericEmbedding) forward(w *Workspace, x []float32) []float32 {
	e.x = x
	n := len(x) / e.in
	y := w.output(n * e.out)
	kernel.CopySteps(kernel.Steps{X: y, Stride: e.out}, kernel.Steps{X: x, Stride: e.in}, n, e.in)
	for k := range e.features {
		_, _, sines := e.wavesOf(w, k, n)
		weights, vectors := row(e.kernel.of(w.params), k, e.waves*e.dim), y[e.in+k*e.dim:]
		kernel.Gemm(&w.scratch, false, false, n, e.dim, e.waves, sines, e.waves, weights, e.dim, vectors, e.out, false)
	}
	return y
}

func (e *numericEmbedding) backward(w *Workspace, dy []float32) (dx []float32) {
	n := len(dy) / e.out
	if e.inner {
		dx = w.otherGrad(n * e.in)
		kernel.CopySteps(kernel.Steps{X: dx, Stride: e.in}, kernel.Steps{X: dy, Stride: e.out}, n, e.in)
	}
	for k := range e.features {
		e.featureGradients(w, k, n, dx, dy[e.in+k*e.dim:])
	}
	if !e.frozen {
		w.final(e.frequency)
	}
	return dx
}

// featureGradients computes the gradients of the tensors of embedded feature k, and adds to that of the feature in dx.
// The rows of dv begin with the gradients of its vectors.
func (e *numericEmbedding) featureGradients(w *Workspace, k, n int, dx, dv []float32) {
	s, size := &w.scratch, e.waves*e.dim
	values, turns, d := e.wavesOf(w, k, n)
	if !e.frozen {
		dKernel := row(e.kernel.of(w.grads), k, size)
		kernel.Gemm(s, true, false, e.waves, e.dim, n, d, e.waves, dv, e.out, dKernel, e.dim, false)
	}
	weights := row(e.kernel.of(w.params), k, size)
	kernel.Gemm(s, false, true, n, e.waves, e.dim, dv, e.out, weights, e.dim, d, e.waves, false)
	w.apply2(kernel.WaveGrad, d, d, turns)
	if !e.frozen {
		kernel.GemmNN(s, 1, e.waves, n, values, d, row(e.frequency.of(w.grads), k, e.waves), false)
		s.SumRows(row(e.phase.of(w.grads), k, e.waves), d, false)
	}
	if e.inner {
		frequency := row(e.frequency.of(w.params), k, e.waves)
		kernel.Gemm(s, false, false, n, 1, e.waves, d, e.waves, frequency, 1, dx[e.features[k]:], e.in, true)
	}
}
