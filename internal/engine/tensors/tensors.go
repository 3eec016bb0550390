// Package tensors views a flat parameter vector as the named tensors of a checkpoint, or as bytes.
package tensors

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/nn"
)

// Of lists the tensors of a model as slices of flat. prefix is prepended to each name.
func Of(m *nn.Model, prefix string, flat []float32) (all []checkpoint.Tensor) {
	for _, w := range m.Tensors() {
		all = append(all, checkpoint.Tensor{Name: prefix + w.Name, Shape: w.Shape, Data: flat[w.Off : w.Off+w.Len : w.Off+w.Len]})
	}
	return all
}

// Copy fills dst from the tensors of the same names in src. It fails if one is missing or has a different shape.
func Copy(dst, src []checkpoint.Tensor) error {
	return eachPair(dst, src, func(i int, s floats.Values) { s.CopyTo(dst[i].Values()) })
}

// CopyToZeros is Copy for a dst that is all zeros. It skips the tensors that are zero in src, too, so that they use no memory.
func CopyToZeros(dst, src []checkpoint.Tensor) error {
	return eachPair(dst, src, func(i int, s floats.Values) {
		if !s.IsZero() {
			s.CopyTo(dst[i].Values())
		}
	})
}

// Move is Copy, but releases the memory of src as it proceeds, so that the values are never in memory twice. It leaves src undefined.
func Move(dst, src []checkpoint.Tensor) error {
	return eachPair(dst, src, func(i int, s floats.Values) { move(dst[i].Values(), s) })
}

func move(dst, src floats.Values) {
	const pieceLen = 1 << 20
	if src.Quantized() { // parts of a quantized tensor can't be decoded separately
		src.CopyTo(dst)
		return
	}
	for at := 0; at < src.Len(); at += pieceLen {
		piece := src.Slice(at, at+pieceLen)
		piece.CopyTo(dst.Slice(at, at+pieceLen))
		pages.Release(piece.Float32)
	}
}

// eachPair calls do with the index of each tensor of dst, and the values of the same name in src.
func eachPair(dst, src []checkpoint.Tensor, do func(int, floats.Values)) error {
	byName := make(map[string]checkpoint.Tensor, len(src))
	for _, s := range src {
		byName[s.Name] = s
	}
	for i, d := range dst {
		s, ok := byName[d.Name]
		if !ok {
			return fmt.Errorf("the checkpoint has no tensor %s, which the model needs", d.Name)
		}
		if !slices.Equal(s.Shape, d.Shape) {
			return fmt.Errorf("tensor %s has shape %v in the checkpoint and %v in the model", d.Name, s.Shape, d.Shape)
		}
		do(i, s.Values())
	}
	return nil
}

// Bytes returns the memory of v, not a copy. The byte order is the machine's, which step.CheckArithmetic requires to be little-endian.
func Bytes[T int16 | uint32 | uint64 | float32 | ~float64](v []T) []byte {
	if len(v) == 0 {
		return nil
	}
	return unsafe.Slice((*byte)(unsafe.Pointer(&v[0])), len(v)*int(unsafe.Sizeof(v[0])))
}
