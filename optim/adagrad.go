package optim

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Adagrad implements the Adagrad algorithm (Duchi, Hazan and Singer 2011). It divides each gradient by the square root of the
// accumulated sum of squared gradients.
type Adagrad struct {
	LearningRate            Schedule `yaml:"learning_rate" json:"learning_rate"`                         // learning rate: a number or a [Schedule]
	InitialAccumulatorValue float64  `yaml:"initial_accumulator_value" json:"initial_accumulator_value"` // initial value of the accumulated squared gradients, at least 0
	Epsilon                 float64  `yaml:"epsilon" json:"epsilon"`                                     // small constant for numerical stability, added under the square root; above 0

	Decay    `yaml:",inline"`
	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// Kind returns "adagrad".
func (*Adagrad) Kind() string { return "adagrad" }

// Validate implements [Spec].
func (s *Adagrad) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkNotNegative("initial_accumulator_value", s.InitialAccumulatorValue),
		checkPositive("epsilon", s.Epsilon),
		s.Decay.validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

func (s *Adagrad) make(_ []Window, d definitions) (Schedule, rule) {
	r := &adagrad{
		initial: float32(s.InitialAccumulatorValue), decay: float32(s.WeightDecay),
		divisor: divisorOf(d.version, s.Epsilon),
	}
	if d.keras {
		r.floor = slices.Repeat([]float32{r.initial}, floorLen)
	}
	return s.LearningRate, r
}

// adagrad is the update rule of Duchi, Hazan and Singer (JMLR 12, 2011):
//
//	a = a + g²
//	p = p − lr·g/sqrt(a + initial + epsilon)      under numerics version 2: (sqrt(a + initial) + epsilon)
//
// With Keras' definitions, a includes the initial value from its first update on.
type adagrad struct {
	initial float32
	decay   float32
	divisor divisor
	floor   []float32 // with Keras' definitions: copies of initial
}

// floorLen is the length of adagrad.floor. Blocks of this length stay in the L1 cache.
const floorLen = 512

var adagradSlots = []string{"accumulator"}

func (r *adagrad) slots() []string { return adagradSlots }

func (r *adagrad) update(s span, params, grads []float32, slots [][]float32, rate float64, _ uint64) {
	shrink(s, params, rate, r.decay)
	lr, p, g, a := float32(rate), s.of(params), s.of(grads), s.of(slots[0])
	if r.floor != nil {
		for lo := 0; lo < len(a); lo += floorLen {
			hi := min(lo+floorLen, len(a))
			kernel.Maximum(a[lo:hi], a[lo:hi], r.floor[:hi-lo]) // the state starts from zeros
			kernel.Adagrad(p[lo:hi], g[lo:hi], a[lo:hi], lr, 0, r.divisor.epsilon)
		}
		return
	}
	if r.divisor.under {
		kernel.Adagrad(p, g, a, lr, r.initial, r.divisor.epsilon)
		return
	}
	for i, x := range g {
		a[i] = quiet(a[i] + float32(x*x))
		p[i] = quiet(p[i] - float32(lr*(x/r.divisor.of(a[i]+r.initial))))
	}
}
