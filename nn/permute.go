package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Permute permutes the axes of its input.
type Permute struct {
	Dims  []int `yaml:"dims" json:"dims"` // the permutation, with axes counted from 1: [2, 1] swaps the first two
	Place `yaml:",inline"`
}

// RepeatVector repeats its input vector to form a sequence.
type RepeatVector struct {
	N     int `yaml:"n" json:"n"` // number of repetitions
	Place `yaml:",inline"`
}

func (*Permute) Kind() string      { return "permute" }
func (*RepeatVector) Kind() string { return "repeat_vector" }

// Validate implements [LayerSpec].
func (p *Permute) Validate() error {
	if len(p.Dims) == 0 {
		return field.Missing("dims", "a permutation of the axes, such as [2, 1]")
	}
	for i, d := range slices.Sorted(slices.Values(p.Dims)) {
		if d != i+1 {
			return field.Check(false, "dims", p.Dims, "a permutation of 1 to %d", len(p.Dims))
		}
	}
	return nil
}

// Validate implements [LayerSpec].
func (r *RepeatVector) Validate() error { return checkLength("n", r.N) }

func (p *Permute) add(b *builder) error {
	if err := field.Check(len(p.Dims) == len(b.shape), "dims", p.Dims, "a permutation of the %d axes of input shape %s", len(b.shape), shapeString(b.shape)); err != nil {
		return err
	}
	shape := make([]int, len(p.Dims))
	there := make([]int, len(p.Dims))
	back := make([]int, len(p.Dims))
	for i, d := range p.Dims {
		shape[i], there[i], back[d-1] = b.shape[d-1], d-1, i
	}
	if err := b.prepare(b.width/shape[len(shape)-1] + b.width/b.shape[len(shape)-1]); err != nil { // order.rows
		return err
	}
	m := sampleMap{in: b.width, out: b.width, scratch: b.width, apply: orderOf(b.shape, there).apply, adjoint: orderOf(shape, back).apply}
	return b.push(b.mapping(m, shape...))
}

// order describes a permutation of axes: a transposition that moves the new last axis to the end, then a reordering of the rows.
type order struct {
	turn int   // columns of the matrix that is transposed; 0: the last axis stays
	rows []int // which row comes where; nil: they stay
	long int   // values of a row
}

// orderOf returns the order for samples of a shape whose axes come in the order of axes, counted from 0.
func orderOf(shape, axes []int) order {
	last := len(axes) - 1
	end := axes[last] + 1
	o := order{long: shape[axes[last]]}
	from := slices.Concat(shape[end:], shape[:end]) // after the transposition
	if end < len(shape) {
		o.turn = volumeOf(shape[end:])
	}
	strides := make([]int, len(shape)) // of the axes, in rows
	for i, stride := last-1, 1; i >= 0; i-- {
		strides[(i+end)%len(shape)] = stride
		stride *= from[i]
	}
	o.rows = []int{0}
	for _, axis := range axes[:last] {
		next := make([]int, 0, len(o.rows)*shape[axis])
		for _, r := range o.rows {
			for k := range shape[axis] {
				next = append(next, r+k*strides[axis])
			}
		}
		o.rows = next
	}
	if slices.IsSorted(o.rows) {
		o.rows = nil
	}
	return o
}

func volumeOf(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

// apply writes the permuted sample to dst. buf is scratch memory for one sample.
func (o order) apply(dst, src, buf []float32) {
	switch {
	case o.rows == nil && o.turn == 0:
		copy(dst, src)
	case o.rows == nil:
		kernel.Transpose(dst, src, o.turn)
	case o.turn > 0:
		kernel.Transpose(buf, src, o.turn)
		src = buf
	}
	for i, r := range o.rows {
		copy(row(dst, i, o.long), row(src, r, o.long))
	}
}

func (r *RepeatVector) add(b *builder) error {
	if len(b.shape) != 1 {
		return b.wantVector()
	}
	g := upsampleShape{h: 1, w: 1, c: b.width, size: Pair{r.N, 1}}
	return b.push(b.mapping(g.nearest(), r.N, b.width))
}
