package optim

import (
	"errors"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// WhitenedMuon is an optimizer for LoRA adapters in large batches. It updates each factor of an adapter as a matrix:
// like Muon (Jordan et al. 2024), it orthogonalizes the momentum, and it also evens out the gradients of the layer's
// inputs or units. All other tensors, such as a head or trained tokens, are updated as by [Adam]. The gradient is first
// divided by its global norm, so clip_norm has no effect.
//
// In Go, only [Over] can name the factors. With [New], all parameters fall back to Adam. For an adapter of rank 8 on a
// layer with 64 inputs and 32 units:
//
//	optimizer := optim.Over(optim.NewWhitenedMuon(0.0015), []optim.Window{
//		{Lo: 0, Hi: 64 * 8, Name: "dense/lora_kernel_a", Axes: 2, Columns: 8},
//		{Lo: 64 * 8, Hi: 64*8 + 8*32, Name: "dense/lora_kernel_b", Axes: 2, Columns: 32},
//	}, 0)
type WhitenedMuon struct {
	// The learning rate: a number or a [Schedule]. It is the root mean square of the step of each factor.
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"`
	// The exponential decay rate of the momentum, in [0, 1).
	Beta1 float64 `yaml:"beta_1" json:"beta_1"`
	// The exponential decay rate of the variance estimates, in [0, 1).
	Beta2 float64 `yaml:"beta_2" json:"beta_2"`
	// A small constant in the denominator of Adam, for the tensors that are not factors; above 0.
	Epsilon float64 `yaml:"epsilon" json:"epsilon"`

	EMA `yaml:",inline"`
}

// Kind returns "whitened_muon".
func (*WhitenedMuon) Kind() string { return "whitened_muon" }

// Validate implements [Spec].
func (s *WhitenedMuon) Validate() error {
	return errors.Join(s.LearningRate.validate(), checkMoments(s.Beta1, s.Beta2, s.Epsilon), s.EMA.validate())
}

func (s *WhitenedMuon) make(windows []Window, _ definitions) (Schedule, rule) {
	factors := map[int]factorShape{}
	for _, w := range windows {
		if shape, ok := factorShapeOf(w); ok {
			factors[w.Lo] = shape
		}
	}
	return s.LearningRate, &whitenedMuon{*newAdam(s.Beta1, s.Beta2, s.Epsilon, 0, false), factors}
}

// whitenedMuon sees each factor as a matrix with one row for each unit of the rank. With its gradient G, a step is
//
//	M = beta1·M + (1−beta1)·G
//	v = beta2·v + (1−beta2)·(the sum of squares of each column of orthogonalize(G))
//	D = diag(v/mean(v) + varianceFloor)^(−1/4)
//	U = orthogonalize((beta1·M + (1−beta1)·G)·D)·D
//	P = P − lr·U/rms(U)
//
// A few inputs of a transformer's layer are much larger than the others, and would limit the learning rate. D shortens
// the steps of their weights. The scale of M and of v cancels, so neither needs a bias correction.
//
// v has one element for each column. It is stored at the beginning of the factor's part of the second state vector.
type whitenedMuon struct {
	adam    adam                // for the other tensors
	factors map[int]factorShape // by the index of their first element
}

// varianceFloor bounds the steps of the columns that hardly get a gradient. It is relative to the mean variance.
const varianceFloor = 0.01

// A factorShape describes one of the two matrices of an adapter.
type factorShape struct {
	rank       int
	width      int  // the number of the layer's inputs or units
	transposed bool // the tensor is stored as [width, rank]
}

// factorShapeOf returns the shape of a window, and reports whether the window is a factor of an adapter.
func factorShapeOf(w Window) (factorShape, bool) {
	if w.Columns < 1 || w.Lo == w.Hi {
		return factorShape{}, false
	}
	rows := (w.Hi - w.Lo) / w.Columns
	switch {
	case strings.HasSuffix(w.Name, "lora_kernel_a"):
		return factorShape{rank: w.Columns, width: rows, transposed: true}, true
	case strings.HasSuffix(w.Name, "lora_kernel_b"):
		return factorShape{rank: rows, width: w.Columns}, true
	}
	return factorShape{}, false
}

// turn copies a tensor to dst as [rank, width].
func (f factorShape) turn(dst, tensor []float32) {
	if f.transposed {
		kernel.Transpose(dst, tensor, f.rank)
	} else {
		copy(dst, tensor)
	}
}

// turnBack reverses turn.
func (f factorShape) turnBack(tensor, src []float32) {
	if f.transposed {
		kernel.Transpose(tensor, src, f.width)
	} else {
		copy(tensor, src)
	}
}

var whitenedMuonSlots = []string{"momentum", "variance"}

func (*whitenedMuon) slots() []string { return whitenedMuonSlots }

// whole implements perTensor.
func (*whitenedMuon) whole() {}

// normalizes implements normalizing. The large gradients of the first steps would otherwise dominate the momentum.
func (*whitenedMuon) normalizes() {}

func (r *whitenedMuon) update(s span, params, grads []float32, slots [][]float32, rate float64, step uint64) {
	f, isFactor := r.factors[s.lo]
	if !isFactor {
		r.adam.update(s, params, grads, slots, rate, step)
		return
	}
	r.updateFactor(f, s.of(params), s.of(grads), s.of(slots[0]), s.of(slots[1])[:f.width], rate)
}

// updateFactor updates one factor and its state, and overwrites its gradient.
func (r *whitenedMuon) updateFactor(f factorShape, params, grad, momentum, variance []float32, rate float64) {
	if globalNorm(grad) == 0 { // the factor A has no gradient while B is zero
		return
	}
	beta1, beta2 := r.adam.beta1, r.adam.beta2
	o := newOrthogonalizer(f.rank, f.width)
	rows := make([]float32, len(grad))
	columns := make([]float32, f.width)

	// Orthogonalizing the gradient first keeps its strongest direction from deciding the variances alone.
	f.turn(rows, grad)
	squares := o.apply(rows)
	kernel.Multiply(squares, squares, squares)
	kernel.SumRows(columns, squares, false)
	kernel.Blend(variance, variance, columns, beta2, 1-beta2)
	setWhitening(columns, variance)

	// The second blend looks one step ahead, as Nesterov's momentum does.
	kernel.Blend(momentum, momentum, grad, beta1, 1-beta1)
	kernel.Blend(grad, momentum, grad, beta1, 1-beta1)
	f.turn(rows, grad)
	kernel.MulRows(rows, rows, columns)
	direction := o.apply(rows)
	kernel.MulRows(direction, direction, columns)

	f.turnBack(grad, direction)
	length := float64(rate * math.Sqrt(float64(len(grad))))
	kernel.Blend(params, params, grad, 1, -scaleTo(length, globalNorm(grad)))
}

// setWhitening sets dst to the diagonal of D.
func setWhitening(dst, variance []float32) {
	mean := kernel.Sum(variance) / float32(len(variance))
	for i, v := range variance {
		dst[i] = 1 / sqrt(sqrt(v/mean+varianceFloor))
	}
}
