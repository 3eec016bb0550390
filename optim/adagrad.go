package optim

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Adagrad implements the Adagrad algorithm (Duchi, Hazan and Singer 2011). It divides each gradient by the square root of the
// accumulated sum of squared gradients.
type Adagrad struct {
	LearningRate            Schedule `yaml:"learning_rate" json:"learning_rate"`                         // learning rate: a number or a [Schedule]
	InitialAccumulatorValue float64  `yaml:"initial_accumulator_value" json:"initial_accumulator_value"` // initial value of the accumulated squared gradients, at least 0
	Epsilon                 float64  `yaml:"epsilon" json:"epsilon"`                                     // small constant for numerical stability, added under the square root; above 0

	EMA `yaml:",inline"`
}

// Kind returns "adagrad".
func (*Adagrad) Kind() string { return "adagrad" }

// Validate implements [Spec].
func (s *Adagrad) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkNotNegative("initial_accumulator_value", s.InitialAccumulatorValue),
		checkPositive("epsilon", s.Epsilon),
		s.EMA.validate(),
	)
}

func (s *Adagrad) make(_ []Window, version int) (Schedule, rule) {
	return s.LearningRate, &adagrad{float32(s.InitialAccumulatorValue), divisorOf(version, s.Epsilon)}
}

// adagrad is the update rule of Duchi, Hazan and Singer (JMLR 12, 2011):
//
//	a = a + g²
//	p = p − lr·g/sqrt(a + initial + epsilon)      under numerics version 2: (sqrt(a + initial) + epsilon)
type adagrad struct {
	initial float32
	divisor divisor
}

var adagradSlots = []string{"accumulator"}

func (r *adagrad) slots() []string { return adagradSlots }

func (r *adagrad) update(s span, params, grads []float32, slots [][]float32, rate float64, _ uint64) {
	lr, p, g, a := float32(rate), s.of(params), s.of(grads), s.of(slots[0])
	if r.divisor.under {
		kernel.Adagrad(p, g, a, lr, r.initial, r.divisor.epsilon)
		return
	}
	for i, x := range g {
		a[i] = quiet(a[i] + float32(x*x))
		p[i] = quiet(p[i] - float32(lr*(x/r.divisor.of(a[i]+r.initial))))
	}
}
