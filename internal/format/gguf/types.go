package gguf

import (
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Type is an element type. It encodes blocks of consecutive elements of a row.
type Type struct {
	Name  string // in llama.cpp
	DType string // in PyTorch, if that has the type

	code     uint32 // in the entry of a tensor
	fileCode int    // in general.file_type

	// encode appends whole blocks. It is nil for a type whose blocks must come from another file.
	encode func(b []byte, x []float32) (_ []byte, inRange bool)
}

// The types in which any weights can be written.
var (
	F32  = &Type{Name: "F32", DType: "float32", code: 0, fileCode: 0, encode: appendF32}
	F16  = &Type{Name: "F16", DType: "float16", code: 1, fileCode: 1, encode: halves(ndarray.RoundFloat16)}
	BF16 = &Type{Name: "BF16", DType: "bfloat16", code: 30, fileCode: 32, encode: halves(ndarray.RoundBFloat16)}
	Q8   = &Type{Name: "Q8_0", DType: "q8_0", code: 8, fileCode: 7, encode: appendQ8}
)

// The types of llama.cpp's mixtures Q4_K_S and Q5_K_S. The next file codes are those of Q4_K_M and Q5_K_M, which have Q6_K in their layers.
var (
	q4K = &Type{Name: "Q4_K", code: 12, fileCode: 14}
	q5K = &Type{Name: "Q5_K", code: 13, fileCode: 16}
	q6K = &Type{Name: "Q6_K", code: 14, fileCode: 18}
)

var allTypes = []*Type{
	F32, F16, BF16, Q8, q4K, q5K, q6K,
	{Name: "Q4_0", code: 2, fileCode: 2}, {Name: "Q4_1", code: 3, fileCode: 3}, {Name: "Q5_0", code: 6, fileCode: 8}, {Name: "Q5_1", code: 7, fileCode: 9},
	{Name: "Q3_K", code: 11, fileCode: 12}, {Name: "IQ4_NL", code: 20, fileCode: 25}, {Name: "IQ4_XS", code: 23, fileCode: 30},
}

const (
	q8Len               = 32
	quantizationVersion = 2 // of the layout of quantized blocks
)

// TypeOf returns the type in which some values are stored.
func TypeOf(v floats.Values) *Type {
	v.Blocks.Rows = 0
	return allTypes[slices.IndexFunc(allTypes, func(t *Type) bool { return floats.Type(t.Name) == v.Type() })]
}

// TypeNamed returns the type with a Name, in any case, or with a DType. It returns nil unless any weights can be written in that type.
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
		bits, finite := ndarray.RoundFloat16(scale)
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
