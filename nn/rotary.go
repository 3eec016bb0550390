package nn

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// RotaryEmbedding applies rotary position embeddings (Su et al. 2021) to queries or keys of the shape [timesteps, heads, dim]. At timestep t,
// it rotates the elements i and dim/2 + i of each head by the angle t·MaxWavelength^(-2i/dim).
type RotaryEmbedding struct {
	MaxWavelength float64       `yaml:"max_wavelength" json:"max_wavelength"`      // maximum wavelength (base) of the rotations
	Scaling       RotaryScaling `yaml:"scaling,omitempty" json:"scaling,omitzero"` // scaling of the frequencies, see [RotaryScaling]
	Dim           int           `yaml:"dim,later,omitempty" json:"dim,omitempty"`  // if set, only the first dim elements of each head are rotated
	Place         `yaml:",inline"`
}

func (*RotaryEmbedding) Kind() string { return "rotary_embedding" }

// Validate implements [LayerSpec].
func (r *RotaryEmbedding) Validate() error {
	return errors.Join(
		field.Check(r.MaxWavelength >= 1 && r.MaxWavelength <= 1e12, "max_wavelength", r.MaxWavelength, "a number from 1 to 1e12"),
		field.Check(r.Dim >= 0 && r.Dim%2 == 0, "dim", r.Dim, "an even number, or 0 for the whole head"),
		field.Within("scaling", r.Scaling.validate()),
	)
}

func (r *RotaryEmbedding) add(b *builder) error {
	if !rotates(b.shape) {
		return fmt.Errorf("expected an input of shape timesteps x heads x features, with an even number of features, got %s", shapeString(b.shape))
	}
	if r.Dim > b.shape[2] {
		return field.Check(false, "dim", r.Dim, "at most %d, the size of a head", b.shape[2])
	}
	o := rotation{
		rotary: rotary{r.MaxWavelength, r.Scaling}, timeAxis: timeAxis{b.mask, b.shape[0]},
		heads: b.shape[1], dim: b.shape[2], turned: cmp.Or(r.Dim, b.shape[2]), positions: b.positions(), inPlace: b.reusable,
	}
	return b.push(operation{plan: o, name: r.Kind(), reusable: true, packed: true})
}

// rotates reports whether rotary embeddings apply to samples of a shape.
func rotates(shape []int) bool { return len(shape) == 3 && shape[2]%2 == 0 }

// rotation is the operation of a [RotaryEmbedding] that is not fused with attention.
//
//	x, y [n, steps·heads·dim]
type rotation struct {
	rotary
	timeAxis
	heads, dim int
	turned     int  // elements of a head that are rotated
	positions  int  // rows of turns
	inPlace    bool // y overwrites x

	turns   []float32 // [positions, turned]
	reverse bool      // the current pass is backward
}

func (r rotation) bind(mem *arena, maxBatch int) op {
	if !r.inPlace {
		mem.output(maxBatch * r.steps * r.heads * r.dim)
	}
	r.turns = mem.rotaryTable(r.rotary, r.positions, r.turned)
	return &r
}

func (r *rotation) forward(w *Workspace, x []float32) []float32 {
	y := x
	if !r.inPlace {
		y = w.output(len(x))
		w.copy(y, x)
	}
	return r.rotate(w, y, false)
}

func (r *rotation) backward(w *Workspace, dy []float32) []float32 { return r.rotate(w, dy, true) }

// rotate rotates x in place. Threads divide the heads of all samples, since a batch of long sequences may have a single sample.
func (r *rotation) rotate(w *Workspace, x []float32, reverse bool) []float32 {
	r.reverse = reverse
	pass(w, w.n*r.heads, r, x, nil, func(r *rotation, p part) {
		for i := p.lo / r.heads; i*r.heads < p.hi; i++ {
			first, end := max(p.lo-i*r.heads, 0), min(p.hi-i*r.heads, r.heads)
			steps, _ := r.stored(p.w, i)
			position := steps.lo
			if p.w.decoding != nil { // the samples of a Decoder are single timesteps
				position = p.w.decoding.positions[i]
			}
			heads := vectors{x: p.dst, time: r.timeAxis, stride: r.heads * r.dim, at: first * r.dim}
			x, turns := heads.of(p.w, i), r.turns[position*r.turned:]
			if r.turned == r.dim {
				kernel.Rotate(x, turns, steps.len(), end-first, r.dim, r.reverse)
				continue
			}
			for head := range end - first {
				kernel.Rotate(x.Right(head*r.dim), turns, steps.len(), 1, r.turned, r.reverse)
			}
		}
	})
	return x
}

// RotaryScaling adapts rotary position embeddings to longer sequences by lowering their frequencies. If only Factor is set, all
// frequencies are divided by it (linear scaling, Chen et al. 2023). With the other fields, only the low frequencies are divided, as
// in Llama 3.1 or YaRN (Peng et al. 2023).
type RotaryScaling struct {
	Factor              float64 `yaml:"factor" json:"factor"`                               // divisor of the frequencies, at least 1
	LowFrequencyFactor  float64 `yaml:"low_frequency_factor" json:"low_frequency_factor"`   // frequencies with fewer periods than this in original_length timesteps are divided by factor
	HighFrequencyFactor float64 `yaml:"high_frequency_factor" json:"high_frequency_factor"` // frequencies with more periods than this are unchanged, and those in between are interpolated
	OriginalLength      int     `yaml:"original_length" json:"original_length"`             // sequence length in pretraining; 0 selects linear scaling

	// If set, selects YaRN, and is the factor of the rotated queries and keys, usually 1 + 0.1·ln(factor).
	YarnAttention float64 `yaml:"yarn_attention,later,omitempty" json:"yarn_attention,omitempty"`
}

func (s RotaryScaling) validate() error {
	if s == (RotaryScaling{}) {
		return nil
	}
	low, high := s.LowFrequencyFactor, s.HighFrequencyFactor
	linear := s == RotaryScaling{Factor: s.Factor}
	return errors.Join(
		field.Check(s.Factor >= 1 && s.Factor <= 1e6, "factor", s.Factor, "a number from 1 to 1e6"),
		field.Check(s.YarnAttention >= 0 && s.YarnAttention <= 100, "yarn_attention", s.YarnAttention, "a number from 0 to 100"),
		field.Check(linear || s.OriginalLength > 0, "original_length", s.OriginalLength, "at least 1 when the frequency factors are set"),
		field.Check(linear || low > 0 && low < high, "low_frequency_factor", low, "above 0 and below high_frequency_factor (%v)", high),
	)
}

// rotary describes rotary position embeddings.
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
