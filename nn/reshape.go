package nn

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Flatten flattens each sample into a one-dimensional vector.
type Flatten struct {
	Place `yaml:",inline"`
}

// Reshape changes the shape of each sample without changing its values. One dimension of TargetShape may be -1, and is
// then inferred.
type Reshape struct {
	TargetShape []int `yaml:"target_shape" json:"target_shape"` // the new shape, without the batch axis, such as [28, 28, 1]
	Place       `yaml:",inline"`
}

// NewFlatten returns a flatten layer.
func NewFlatten() *Flatten { return &Flatten{} }

// NewReshape returns a layer that changes a sample's shape.
func NewReshape(shape ...int) *Reshape { return &Reshape{TargetShape: shape} }

func (*Flatten) Kind() string { return "flatten" }
func (*Reshape) Kind() string { return "reshape" }

// Validate implements [LayerSpec].
func (*Flatten) Validate() error { return nil }

// Validate implements [LayerSpec].
func (r *Reshape) Validate() error {
	if len(r.TargetShape) == 0 {
		return field.Missing("target_shape", "a shape such as [28, 28, 1]")
	}
	open, ok := 0, true
	for _, d := range r.TargetShape {
		if d == -1 {
			open++
		}
		ok = ok && (d >= 1 || d == -1) && d <= maxInput
	}
	return field.Check(ok && open <= 1, "target_shape", r.TargetShape, "axes of at least 1, at most one of them -1")
}

func (*Flatten) add(b *builder) error { return b.reshape(b.width) }

func (r *Reshape) add(b *builder) error {
	shape, n := make([]int, len(r.TargetShape)), 1
	open := -1
	for i, d := range r.TargetShape {
		shape[i] = d
		if d == -1 {
			open = i
			continue
		}
		if d > maxInput/n {
			return r.mismatch(b)
		}
		n *= d
	}
	if open >= 0 {
		shape[open] = b.width / n
		n *= shape[open]
	}
	if n != b.width {
		return r.mismatch(b)
	}
	return b.reshape(shape...)
}

func (r *Reshape) mismatch(b *builder) error {
	return fmt.Errorf("cannot reshape an input of shape %s (%d values) to target_shape %v", shapeString(b.shape), b.width, r.TargetShape)
}
