package optim

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Adam implements the Adam algorithm (Kingma and Ba 2015).
type Adam struct {
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"` // learning rate: a number or a [Schedule]
	Beta1        float64  `yaml:"beta_1" json:"beta_1"`               // exponential decay rate of the first moment estimates, in [0, 1)
	Beta2        float64  `yaml:"beta_2" json:"beta_2"`               // exponential decay rate of the second moment estimates, in [0, 1)
	Epsilon      float64  `yaml:"epsilon" json:"epsilon"`             // small constant for numerical stability, added to the denominator; above 0

	Decay    `yaml:",inline"`
	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// AdamW implements [Adam] with decoupled weight decay (Loshchilov and Hutter 2019). Weight decay is applied to all parameters
// except those that match exclude_from_weight_decay.
type AdamW struct {
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"`                                                   // learning rate: a number or a [Schedule]
	WeightDecay  float64  `yaml:"weight_decay" json:"weight_decay"`                                                     // weight decay coefficient, at least 0: each step subtracts learning_rate·weight_decay times the weight
	Beta1        float64  `yaml:"beta_1" json:"beta_1"`                                                                 // exponential decay rate of the first moment estimates, in [0, 1)
	Beta2        float64  `yaml:"beta_2" json:"beta_2"`                                                                 // exponential decay rate of the second moment estimates, in [0, 1)
	Epsilon      float64  `yaml:"epsilon" json:"epsilon"`                                                               // small constant for numerical stability, added to the denominator; above 0
	Exclude      []string `yaml:"exclude_from_weight_decay,later,omitempty" json:"exclude_from_weight_decay,omitempty"` // substrings of the names of tensors to exclude from weight decay; "vectors" matches all biases and other tensors with fewer than two axes, and "=dense/bias" only the tensor of that name

	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// Kind returns "adam".
func (*Adam) Kind() string { return "adam" }

// Kind returns "adamw".
func (*AdamW) Kind() string { return "adamw" }

// Validate implements [Spec].
func (s *Adam) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkMoments(s.Beta1, s.Beta2, s.Epsilon),
		s.Decay.validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

// Validate implements [Spec].
func (s *AdamW) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkNotNegative("weight_decay", s.WeightDecay),
		checkMoments(s.Beta1, s.Beta2, s.Epsilon),
		excluded(s.Exclude).validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

func checkMoments(beta1, beta2, epsilon float64) error {
	return errors.Join(checkFraction("beta_1", beta1), checkFraction("beta_2", beta2), checkPositive("epsilon", epsilon))
}

func (s *Adam) make(_ []Window, d definitions) (Schedule, rule) {
	return s.LearningRate, newAdam(s.Beta1, s.Beta2, s.Epsilon, s.WeightDecay, d.keras)
}

func (s *AdamW) make(_ []Window, d definitions) (Schedule, rule) {
	return s.LearningRate, newAdam(s.Beta1, s.Beta2, s.Epsilon, s.WeightDecay, d.keras)
}

// adam is Adam with decoupled weight decay (Kingma and Ba, ICLR 2015, algorithm
// 1; Loshchilov and Hutter, ICLR 2019); kernel.Adam is its loop.
//
// The bias corrections are computed from the betas that the loop uses, which are rounded to
// float32, so that the weights of the moments add up to 1. With the correction for 0.999
// itself, the second moment would be 5e-5 off at first.
type adam struct {
	beta1, beta2, epsilon, decay float32
	keras                        bool // epsilon is added before the bias correction
}

func newAdam(beta1, beta2, epsilon, decay float64, keras bool) *adam {
	return &adam{float32(beta1), float32(beta2), float32(epsilon), float32(decay), keras}
}

var adamSlots = []string{"m", "v"}

func (r *adam) slots() []string { return adamSlots }

func (r *adam) update(s span, params, grads []float32, slots [][]float32, rate float64, step uint64) {
	c1, c2 := correction(r.beta1, step), correction(r.beta2, step)
	if r.keras {
		c1, c2 = c1/sqrt(c2), 1
	}
	kernel.Adam(s.of(params), s.of(grads), s.of(slots[0]), s.of(slots[1]),
		float32(rate), r.beta1, r.beta2, r.epsilon, c1, c2, s.decay(r.decay))
}

// correction returns 1/(1 − beta^t), t = step+1: the factor that corrects a moment for its
// start from zero.
func correction(beta float32, step uint64) float32 {
	return float32(1 / (1 - fmath.Pow(float64(beta), float64(step+1))))
}
