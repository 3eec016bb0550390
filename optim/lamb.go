package optim

import "errors"

// Lamb implements the LAMB algorithm (You et al. 2020), a variant of [Adam] for large batches. It scales the update of each
// parameter tensor by the norm of that tensor.
type Lamb struct {
	LearningRate Schedule `yaml:"learning_rate" json:"learning_rate"`                                                   // learning rate: a number or a [Schedule]
	WeightDecay  float64  `yaml:"weight_decay" json:"weight_decay"`                                                     // weight decay coefficient, at least 0: this multiple of the weights is added to the update; with definitions: keras, as in [AdamW]
	Beta1        float64  `yaml:"beta_1" json:"beta_1"`                                                                 // exponential decay rate of the first moment estimates, in [0, 1)
	Beta2        float64  `yaml:"beta_2" json:"beta_2"`                                                                 // exponential decay rate of the second moment estimates, in [0, 1)
	Epsilon      float64  `yaml:"epsilon" json:"epsilon"`                                                               // small constant for numerical stability, added to the denominator; above 0
	Exclude      []string `yaml:"exclude_from_weight_decay,later,omitempty" json:"exclude_from_weight_decay,omitempty"` // tensors to exclude from weight decay, as in [AdamW]

	Clipping `yaml:",inline"`
	EMA      `yaml:",inline"`
}

// Kind returns "lamb".
func (*Lamb) Kind() string { return "lamb" }

// Validate implements [Spec].
func (s *Lamb) Validate() error {
	return errors.Join(
		s.LearningRate.validate(),
		checkNotNegative("weight_decay", s.WeightDecay),
		checkMoments(s.Beta1, s.Beta2, s.Epsilon),
		excluded(s.Exclude).validate(),
		s.Clipping.validate(),
		s.EMA.validate(),
	)
}

func (s *Lamb) make(windows []Window, d definitions) (Schedule, rule) {
	return s.LearningRate, &lamb{*newAdam(s.Beta1, s.Beta2, s.Epsilon, s.WeightDecay, d.keras), windows, s.Exclude}
}

// lamb scales Adam's update of each tensor by the norm of the tensor (You et al., ICLR 2020,
// algorithm 2, with φ the identity):
//
//	u = c1·m/(sqrt(c2·v) + epsilon) + decay·p
//	p = p − lr·‖p‖/‖u‖·u           without ‖p‖/‖u‖ if either norm is 0
//
// Keras' form shrinks p first, and has no decay in u.
type lamb struct {
	adam
	windows []Window
	noDecay excluded
}

func (r *lamb) update(s span, params, grads []float32, slots [][]float32, rate float64, step uint64) {
	c1, c2 := correction(r.beta1, step), correction(r.beta2, step)
	for _, w := range r.windows {
		if w.Lo >= s.lo && w.Hi <= s.hi {
			t := span{lo: w.Lo, hi: w.Hi, noDecay: r.noDecay.has(w), share: s.share}
			decay := t.decay(r.decay)
			if r.keras {
				shrink(t, params, rate, r.decay)
				decay = 0
			}
			r.tensor(t.of(params), t.of(grads), t.of(slots[0]), t.of(slots[1]), rate, c1, c2, decay)
		}
	}
}

// whole implements perTensor: the norms are those of whole tensors.
func (r *lamb) whole() {}

// tensor updates one tensor, and overwrites the gradient with u.
func (r *lamb) tensor(p, g, m, v []float32, rate float64, c1, c2, decay float32) {
	rest1, rest2 := 1-r.beta1, 1-r.beta2
	for i, x := range g {
		m[i] = quiet(float32(r.beta1*m[i]) + float32(rest1*x))
		v[i] = quiet(float32(r.beta2*v[i]) + float32(rest2*float32(x*x)))
		g[i] = float32(c1*m[i])/(sqrt(float32(c2*v[i]))+r.epsilon) + float32(decay*p[i])
	}
	long, short := globalNorm(p), globalNorm(g)
	if long > 0 && short > 0 {
		rate = float64(rate * (long / short))
	}
	descend(p, g, float32(rate))
}
