package optim

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// SGD implements stochastic gradient descent with optional momentum.
type SGD struct {
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"` // learning rate: a number or a [Schedule]
	Momentum     float64  `yaml:"momentum" json:"momentum"`           // momentum factor, in [0, 1); 0 is plain gradient descent
	Nesterov     bool     `yaml:"nesterov" json:"nesterov"`           // whether to apply Nesterov's momentum

	Decay    `yaml:",inline"`
	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// Kind returns "sgd".
func (*SGD) Kind() string { return "sgd" }

// Validate implements [Spec].
func (s *SGD) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkFraction("momentum", s.Momentum),
		field.Check(!s.Nesterov || s.Momentum != 0, "nesterov", s.Nesterov, "false, or a momentum above 0"),
		s.Decay.validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

func (s *SGD) make(_ []Window, d definitions) (Schedule, rule) {
	r := &sgd{momentum: float32(s.Momentum), decay: float32(s.WeightDecay), nesterov: s.Nesterov, keras: d.keras}
	if r.momentum != 0 {
		r.names = []string{"velocity"}
	}
	return s.LearningRate, r
}

// sgd updates by
//
//	v = momentum·v + g             (without momentum v = g)
//	p = p − lr·v                   or, with Nesterov's momentum,
//	p = p − lr·(g + momentum·v)
//
// (Sutskever et al., "On the importance of initialization and momentum in deep
// learning", ICML 2013, in PyTorch's form.) Keras' velocity holds updates instead:
//
//	v = momentum·v − lr·g
//	p = p + v                      or, with Nesterov's momentum,
//	p = p + (momentum·v − lr·g)
type sgd struct {
	momentum float32
	decay    float32
	nesterov bool
	keras    bool
	names    []string
}

func (r *sgd) slots() []string { return r.names }

func (r *sgd) update(s span, params, grads []float32, slots [][]float32, rate float64, _ uint64) {
	shrink(s, params, rate, r.decay)
	lr, p, g := float32(rate), s.of(params), s.of(grads)
	if r.momentum == 0 {
		descend(p, g, lr)
		return
	}
	switch v := s.of(slots[0]); {
	case !r.keras:
		kernel.Momentum(p, g, v, lr, r.momentum, r.nesterov)
	case r.nesterov:
		kernel.Scale(g, g, -lr)
		kernel.Momentum(p, g, v, -1, r.momentum, true)
	default:
		kernel.Blend(v, v, g, r.momentum, -lr)
		kernel.Blend(p, p, v, 1, 1)
	}
}

// descend is p = p − lr·d.
func descend(p, d []float32, lr float32) { kernel.Blend(p, p, d[:len(p)], 1, -lr) }
