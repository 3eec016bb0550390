package gguf

import (
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/dtype"
)

// Type is an element type. It encodes blocks of consecutive elements of a row.
type Type struct {
	Name  string // in llama.cpp
	DType string // in PyTorch, if that has the type

	code       uint32 // in the entry of a tensor
	fileCode   int    // in general.file_type
	blockLen   int
	blockBytes int64
	encode     func(b []byte, x []float32) (_ []byte, inRange bool) // appends whole blocks
}

// The types.
var (
	F32  = &Type{Name: "F32", DType: "float32", code: 0, fileCode: 0, blockLen: 1, blockBytes: 4, encode: appendF32}
	F16  = &Type{Name: "F16", DType: "float16", code: 1, fileCode: 1, blockLen: 1, blockBytes: 2, encode: halves(dtype.RoundFloat16)}
	BF16 = &Type{Name: "BF16", DType: "bfloat16", code: 30, fileCode: 32, blockLen: 1, blockBytes: 2, encode: halves(dtype.RoundBFloat16)}
	Q8   = &Type{Name: "Q8_0", DType: "q8_0", code: 8, fileCode: 7, blockLen: q8Len, blockBytes: 2 + q8Len, encode: appendQ8}
)

const (
	q8Len               = 32
	quantizationVersion = 2 // of the layout of quantized blocks
)

// TypeNamed returns the type with a Name, in any case, or with a DType. It returns nil if there is none.
func TypeNamed(name string) *Type {
	for _, t := range []*Type{F32, F16, BF16, Q8} {
		if strings.EqualFold(name, t.Name) || name == t.DType {
			return t
		}
	}
	return nil
}

func appendF32(b []byte, x []float32) ([]byte, bool) {
	for _, v := range x {
		b = le.AppendUint32(b, math.Float32bits(v))
	}
	return b, true
}

// halves returns the encoder of a type with 16 bits.
func halves(round func(float32) (uint16, bool)) func([]byte, []float32) ([]byte, bool) {
	return func(b []byte, x []float32) ([]byte, bool) {
		for _, v := range x {
			bits, finite := round(v)
			if !finite {
				return b, false
			}
			b = le.AppendUint16(b, bits)
		}
		return b, true
	}
}

// appendQ8 encodes each block as a float16 scale and its multiples from -127 to 127. For the same bytes as llama.cpp, it multiplies by
// the reciprocal of the unrounded scale, and rounds ties away from zero.
func appendQ8(b []byte, x []float32) ([]byte, bool) {
	for block := range slices.Chunk(x, q8Len) {
		var largest uint32 // magnitudes have the order of their bits, with NaN last
		for _, v := range block {
			largest = max(largest, math.Float32bits(v)&^(1<<31))
		}
		scale := math.Float32frombits(largest) / 127
		bits, finite := dtype.RoundFloat16(scale)
		if !finite {
			return b, false
		}
		b = le.AppendUint16(b, bits)
		reciprocal := 1 / scale
		if reciprocal > math.MaxFloat32 {
			reciprocal = 0
		}
		for _, v := range block {
			b = append(b, byte(int8(math.Round(float64(v*reciprocal)))))
		}
	}
	return b, true
}
