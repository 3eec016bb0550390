package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// LayerScale multiplies each feature of the last axis by a learned factor (Touvron et al. 2021), as DINOv2 and ConvNeXt
// do at the end of each residual branch. Its tensor is "gamma".
type LayerScale struct {
	GammaInitializer string `yaml:"gamma_initializer" json:"gamma_initializer"`               // initializer of the factors, one of [Initializers]
	Logarithmic      bool   `yaml:"logarithmic,later,omitempty" json:"logarithmic,omitempty"` // whether gamma holds the logarithms of the factors
	Common           `yaml:",inline"`
}

// NewLayerScale returns a layer whose factors are initially 1.
func NewLayerScale() *LayerScale { return &LayerScale{GammaInitializer: "ones", Common: defaultCommon} }

func (*LayerScale) Kind() string { return "layer_scale" }

// Validate implements [LayerSpec].
func (l *LayerScale) Validate() error {
	return errors.Join(checkInitializer("gamma_initializer", l.GammaInitializer), checkName(l.Name))
}

func (l *LayerScale) add(b *builder) (err error) {
	o := layerScale{width: b.width, logarithmic: l.Logarithmic, inPlace: b.frozen && b.reusable, inner: b.inner(), frozen: b.frozen}
	if o.gamma, err = b.tensor("gamma", l.GammaInitializer, b.shape[len(b.shape)-1]); err != nil {
		return err
	}
	return b.push(operation{plan: o, name: l.Kind(), reusable: true, packed: true, flops: int64(b.width)})
}

// layerScale is y = x·factors, where the factors are gamma or e^gamma.
//
//	x, y [rows, d]   gamma [d]
type layerScale struct {
	gamma         Tensor
	width         int
	inPlace       bool // y takes the place of x, which only the gradient of gamma needs
	logarithmic   bool
	inner, frozen bool

	x, powers []float32
	sums      []float64 // [3, d] for kernel.NormGradSums: of dy, of dy·x, and zeros
}

func (s layerScale) bind(mem *arena, maxBatch int) op {
	if !s.inPlace {
		mem.output(maxBatch * s.width)
	}
	s.sums = mem.wider(3 * s.gamma.Len)
	if s.logarithmic {
		s.powers = mem.take(s.gamma.Len)
	}
	return &s
}

func (s *layerScale) forward(w *Workspace, x []float32) []float32 {
	s.x = x
	if s.logarithmic {
		kernel.Exp(s.powers, s.gamma.of(w.params))
	}
	if s.inPlace {
		return s.scale(w, x, x)
	}
	return s.scale(w, w.output(len(x)), x)
}

func (s *layerScale) backward(w *Workspace, dy []float32) []float32 {
	d := s.gamma.Len
	if !s.frozen {
		clear(s.sums)
		kernel.NormGradSums(&w.scratch, s.sums[:d], s.sums[d:2*d], dy, s.x, s.sums[2*d:])
		grads := s.gamma.of(w.grads)
		for i, sum := range s.sums[d : 2*d] {
			grads[i] = float32(sum)
		}
		if s.logarithmic {
			kernel.Multiply(grads, grads, s.powers)
		}
	}
	var dx []float32
	if s.inner {
		dx = s.scale(w, dy, dy)
	}
	if !s.frozen {
		w.final(s.gamma)
	}
	return dx
}

// scale sets dst to x·factors and returns it.
func (s *layerScale) scale(w *Workspace, dst, x []float32) []float32 {
	pass(w, len(x)/s.gamma.Len, s, dst, x, func(s *layerScale, p part) {
		factors := s.powers
		if !s.logarithmic {
			factors = s.gamma.of(p.w.params)
		}
		kernel.MulRows(p.rows(p.dst, s.gamma.Len), p.rows(p.src, s.gamma.Len), factors)
	})
	return dst
}
