package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// RotaryScaling adapts rotary position embeddings to longer sequences by lowering their frequencies. If only Factor is set, all
// frequencies are divided by it (linear scaling, Chen et al. 2023). With the other fields, only the low frequencies are divided, as
// in Llama 3.1.
type RotaryScaling struct {
	Factor              float64 `yaml:"factor" json:"factor"`                               // divisor of the frequencies, at least 1
	LowFrequencyFactor  float64 `yaml:"low_frequency_factor" json:"low_frequency_factor"`   // frequencies with fewer periods than this in original_length timesteps are divided by factor
	HighFrequencyFactor float64 `yaml:"high_frequency_factor" json:"high_frequency_factor"` // frequencies with more periods than this are unchanged, and those in between are interpolated
	OriginalLength      int     `yaml:"original_length" json:"original_length"`             // sequence length in pretraining; 0 selects linear scaling
}

// validate checks the scaling of rotary embeddings with the given wavelength.
func (s RotaryScaling) validate(wavelength float64) error {
	if s == (RotaryScaling{}) {
		return nil
	}
	low, high := s.LowFrequencyFactor, s.HighFrequencyFactor
	linear := s == RotaryScaling{Factor: s.Factor}
	return errors.Join(
		field.Check(wavelength > 0, "rotary", wavelength, "a wavelength when rotary_scaling is set"),
		field.Within("rotary_scaling", errors.Join(
			field.Check(s.Factor >= 1 && s.Factor <= 1e6, "factor", s.Factor, "a number from 1 to 1e6"),
			field.Check(linear || s.OriginalLength > 0, "original_length", s.OriginalLength, "at least 1 when the frequency factors are set"),
			field.Check(linear || low > 0 && low < high, "low_frequency_factor", low, "above 0 and below high_frequency_factor (%v)", high),
		)),
	)
}

// rotary describes the rotary position embeddings of an attention layer.
type rotary struct {
	wavelength float64 // 0: there are none
	scaling    RotaryScaling
}

// rotaryTable identifies a table of cosines and sines, [steps, dim].
type rotaryTable struct {
	rotary
	steps, dim int
}

// rotaryTable returns a table, which is computed once for all layers that use it.
func (a *arena) rotaryTable(r rotary, steps, dim int) []float32 {
	key := rotaryTable{r, steps, dim}
	turns, ok := a.turns[key]
	if !ok {
		turns = a.take(steps * dim)
		kernel.RotaryScaling(r.scaling).Table(turns, dim, r.wavelength)
		if a.turns == nil {
			a.turns = map[rotaryTable][]float32{}
		}
		a.turns[key] = turns
	}
	return turns
}
