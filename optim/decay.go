package optim

import "errors"

// Decay holds the fields of [SGD], [RMSprop], [Adagrad] and [Adam] for decoupled weight decay, as in Keras. PyTorch's
// weight_decay of these optimizers is an L2 regularizer instead.
type Decay struct {
	// The coefficient of decoupled weight decay, as in [AdamW].
	WeightDecay float64 `yaml:"weight_decay,later,omitempty" json:"weight_decay,omitempty"`
	// The tensors to exclude from weight decay, as in [AdamW].
	Exclude []string `yaml:"exclude_from_weight_decay,later,omitempty" json:"exclude_from_weight_decay,omitempty"`
}

// decaying is a spec that embeds Decay.
type decaying interface{ excluded() excluded }

func (d Decay) excluded() excluded { return d.Exclude }

func (d Decay) validate() error {
	return errors.Join(checkNotNegative("weight_decay", d.WeightDecay), d.excluded().validate())
}

// decay returns the coefficient of weight decay for a span, given that of its rule.
func (s span) decay(coefficient float32) float32 {
	if s.noDecay {
		return 0
	}
	return float32(s.share * coefficient)
}

// shrink applies decoupled weight decay to a span, unless it is excluded: p = p − rate·decay·p.
func shrink(s span, params []float32, rate float64, decay float32) {
	if decay = s.decay(decay); decay != 0 {
		descend(s.of(params), s.of(params), float32(float32(rate)*decay))
	}
}
