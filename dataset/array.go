package dataset

import (
	"cmp"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Array is the fitted preprocessing of NumPy arrays: the ranges of the training samples, their number of classes, and
// the normalization of their features and targets. Its method Encode normalizes a sample, and checks its values.
type Array = tabular.Array

// TakesNumbers reports whether the raw input is an array of numbers, and not an image, a text or a row. p may be nil.
func (p *Preprocess) TakesNumbers() bool { return p == nil || p.Array != nil && p.Image == nil }

// array returns p.Array. p may be nil.
func (p *Preprocess) array() *Array {
	if p == nil {
		return nil
	}
	return p.Array
}

// rescales reports whether p normalizes the features or the targets of arrays. p may be nil.
func (p *Preprocess) rescales() bool {
	a := p.array()
	return a != nil && (a.Normalizes() || a.Targets != nil)
}

// Numbers turns an array of numbers into the model's input, in place. For a model that was trained on NumPy arrays, it
// applies their normalization, and calls warn, unless that is nil, if x is unlike the training samples. It does not
// divide by the job's scale. For other models, and if m is nil, it does nothing.
func (m *Preprocessing) Numbers(x []float32, warn func(column.Warning)) error {
	if m == nil {
		return nil
	}
	return m.Preprocess.array().Encode(x, warn)
}

// Numbers64 is like Numbers, but fills x from values that have not been rounded to float32.
func (m *Preprocessing) Numbers64(values []float64, x []float32, warn func(column.Warning)) error {
	return cmp.Or(m, &Preprocessing{}).Preprocess.array().Encode64(x, values, warn)
}

// widen appends float32 values to dst.
func widen(dst []float64, values []float32) []float64 {
	for _, v := range values {
		dst = append(dst, float64(v))
	}
	return dst
}

// checkArray validates a decoded Array for the samples that i describes.
func (i Info) checkArray(a *Array) error {
	if err := tabular.ValidateArray(a, i.InputLen()); err != nil {
		return fmt.Errorf("preprocess: array: %w", err)
	}
	return nil
}
