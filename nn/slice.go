package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Slice keeps consecutive features of the last axis.
type Slice struct {
	Start int `yaml:"start" json:"start"` // index of the first feature
	Size  int `yaml:"size" json:"size"`   // number of features
	Place `yaml:",inline"`
}

func (*Slice) Kind() string { return "slice" }

// Validate implements [LayerSpec].
func (l *Slice) Validate() error {
	return errors.Join(field.Between("start", l.Start, 0, maxInput), field.Between("size", l.Size, 1, maxInput))
}

func (l *Slice) add(b *builder) error {
	last := len(b.shape) - 1
	s := slicing{start: l.Start, size: l.Size, in: b.shape[last], rows: b.width / b.shape[last], inner: b.inner()}
	if s.start+s.size > s.in {
		return fmt.Errorf("start + size is %d, but the input of shape %s has only %d features", s.start+s.size, shapeString(b.shape), s.in)
	}
	return b.push(operation{
		plan: s, name: l.Kind(), shape: append(slices.Clone(b.shape[:last]), s.size), reusable: true, ownGradient: true, keepsTime: last > 0, packed: last > 0,
	})
}

// slicing is the operation of a [Slice].
//
//	x [n·rows, in]   y [n·rows, size]
type slicing struct {
	start, size, in, rows int
	inner                 bool
}

func (s slicing) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * s.rows * s.size)
	return &s
}

// views returns the kept features of a part's rows in x, and those rows of y.
func (s *slicing) views(p part, x, y []float32) (kernel.Steps, kernel.Steps) {
	return kernel.Steps{X: p.rows(x, s.in)[s.start:], Stride: s.in}, kernel.Steps{X: p.rows(y, s.size), Stride: s.size}
}

func (s *slicing) forward(w *Workspace, x []float32) []float32 {
	y := w.output(len(x) / s.in * s.size)
	pass(w, len(x)/s.in, s, y, x, func(s *slicing, p part) {
		x, y := s.views(p, p.src, p.dst)
		kernel.CopySteps(y, x, p.hi-p.lo, s.size)
	})
	return y
}

func (s *slicing) backward(w *Workspace, dy []float32) []float32 {
	if !s.inner {
		return nil
	}
	dx := w.otherGrad(len(dy) / s.size * s.in)
	pass(w, len(dy)/s.size, s, dx, dy, func(s *slicing, p part) {
		clear(p.rows(p.dst, s.in))
		dx, dy := s.views(p, p.dst, p.src)
		kernel.CopySteps(dx, dy, p.hi-p.lo, s.size)
	})
	return dx
}
