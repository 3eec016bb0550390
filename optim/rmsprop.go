package optim

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// RMSprop implements the RMSprop algorithm (Tieleman and Hinton 2012). It divides each gradient by the square root of a moving
// average of the squared gradients.
type RMSprop struct {
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"` // learning rate: a number or a [Schedule]
	Rho          float64  `yaml:"rho" json:"rho"`                     // decay rate of the moving average of squared gradients, in [0, 1)
	Momentum     float64  `yaml:"momentum" json:"momentum"`           // momentum factor, in [0, 1)
	Epsilon      float64  `yaml:"epsilon" json:"epsilon"`             // small constant for numerical stability, added under the square root; above 0

	Decay    `yaml:",inline"`
	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// Kind returns "rmsprop".
func (*RMSprop) Kind() string { return "rmsprop" }

// Validate implements [Spec].
func (s *RMSprop) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkFraction("rho", s.Rho),
		checkFraction("momentum", s.Momentum),
		checkPositive("epsilon", s.Epsilon),
		s.Decay.validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

func (s *RMSprop) make(_ []Window, d definitions) (Schedule, rule) {
	rho := float32(s.Rho)
	r := &rmsprop{
		rho: rho, rest: 1 - rho, momentum: float32(s.Momentum), decay: float32(s.WeightDecay),
		divisor: divisorOf(d.version, s.Epsilon), keras: d.keras, names: []string{"v"},
	}
	if r.momentum != 0 {
		r.names = []string{"v", "velocity"}
	}
	return s.LearningRate, r
}

// rmsprop divides by a running root mean square (Tieleman and Hinton, Coursera
// lecture 6.5, 2012; Keras' form):
//
//	v = rho·v + (1−rho)·g²
//	d = g/sqrt(v + epsilon)        under numerics version 2: g/(sqrt(v) + epsilon)
//	p = p − lr·d                   or, with momentum,
//	b = momentum·b + d,  p = p − lr·b
//
// With Keras' definitions, b sums lr·d instead, and p = p − b.
type rmsprop struct {
	rho, rest, momentum float32
	decay               float32
	keras               bool
	divisor             divisor
	names               []string
}

func (r *rmsprop) slots() []string { return r.names }

func (r *rmsprop) update(s span, params, grads []float32, slots [][]float32, rate float64, _ uint64) {
	shrink(s, params, rate, r.decay)
	lr, p, g, v := float32(rate), s.of(params), s.of(grads), s.of(slots[0])
	if r.momentum == 0 {
		kernel.RMSprop(p, g, v, lr, r.rho, r.divisor.epsilon, r.divisor.under)
		return
	}
	for i, x := range g {
		v[i] = quiet(float32(r.rho*v[i]) + float32(r.rest*float32(x*x)))
		g[i] = x / r.divisor.of(v[i])
	}
	if r.keras {
		kernel.Scale(g, g, lr)
		lr = 1
	}
	kernel.Momentum(p, g, s.of(slots[1]), lr, r.momentum, false)
}
