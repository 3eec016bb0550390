package nn

import "github.com/dlnode/dlnode/internal/format/field"

// TokenPooling reduces a sequence to one vector, using only the timesteps that are not masked as padding. If all timesteps of a sequence
// are masked, the output is 0. For the mean of the timesteps, use [GlobalAveragePooling1D].
type TokenPooling struct {
	Mode  string `yaml:"mode" json:"mode"` // "first" for the first timestep, such as a class token; "last" for the last; "max" for the maximum of each feature
	Place `yaml:",inline"`
}

// NewTokenPooling returns a pooling layer with the given mode.
func NewTokenPooling(mode string) *TokenPooling { return &TokenPooling{Mode: mode} }

func (*TokenPooling) Kind() string { return "token_pooling" }

// Validate implements [LayerSpec].
func (p *TokenPooling) Validate() error { return field.OneOf("mode", p.Mode, "first", "last", "max") }

func (p *TokenPooling) add(b *builder) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	o := selection{timeAxis: timeAxis{b.mask, b.shape[0]}, c: b.shape[1], mode: p.Mode}
	return b.push(operation{plan: o, name: p.Kind(), shape: []int{o.c}, reusable: true, ownGradient: true, packed: true})
}

// selection copies each feature from one unmasked timestep.
//
//	x [n, t·c]   y [n, c]
type selection struct {
	timeAxis
	c    int
	mode string

	y    []float32
	from []int // [n, c]: the index of each output in the stored rows of its sample, or -1
}

func (s selection) bind(mem *arena, maxBatch int) op {
	s.y, s.from = mem.take(maxBatch*s.c), mem.ints(maxBatch*s.c)
	return &s
}

func (s *selection) forward(w *Workspace, x []float32) []float32 {
	for i := range w.n {
		sample, mask := s.sample(w, x, i, s.c), s.mask(w, i)
		y, from := row(s.y, i, s.c), s.from[i*s.c:][:s.c]
		for k := range y {
			y[k], from[k] = 0, -1
		}
		for t := range len(sample) / s.c {
			if mask != nil && mask[t] == 0 {
				continue
			}
			for k, v := range row(sample, t, s.c) {
				if from[k] < 0 || s.mode == "last" || v > y[k] {
					y[k], from[k] = v, t*s.c+k
				}
			}
			if s.mode == "first" {
				break
			}
		}
	}
	return s.y[:w.n*s.c]
}

func (s *selection) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(s.rows(w) * s.c)
	w.clear(dx)
	for i, at := range s.from[:len(dy)] {
		if at >= 0 {
			s.sample(w, dx, i/s.c, s.c)[at] = dy[i]
		}
	}
	return dx
}
