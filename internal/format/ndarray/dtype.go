package ndarray

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// DType is an element type.
type DType struct {
	Name    string                    // as in NumPy and PyTorch
	Size    int                       // bytes per element
	Convert func(bits uint64) float64 // nil if the values can't be decoded
}

// The types that can be decoded.
var (
	Float16  = DType{"float16", 2, float16}
	BFloat16 = DType{"bfloat16", 2, func(b uint64) float64 { return float64(math.Float32frombits(uint32(b) << 16)) }}
	Float32  = DType{"float32", 4, func(b uint64) float64 { return float64(math.Float32frombits(uint32(b))) }}
	Float64  = DType{"float64", 8, math.Float64frombits}
	Int8     = DType{"int8", 1, integer[int8]}
	Int16    = DType{"int16", 2, integer[int16]}
	Int32    = DType{"int32", 4, integer[int32]}
	Int64    = DType{"int64", 8, integer[int64]}
	Uint8    = DType{"uint8", 1, integer[uint8]}
	Uint16   = DType{"uint16", 2, integer[uint16]}
	Uint32   = DType{"uint32", 4, integer[uint32]}
	Uint64   = DType{"uint64", 8, integer[uint64]}
	Bool     = DType{"bool", 1, integer[uint8]}
)

// Decode returns the value of the first element of b.
func (t DType) Decode(b []byte, bigEndian bool) float64 {
	v := Bits(b, t.Size)
	if bigEndian {
		v = bits.ReverseBytes64(v) >> (64 - 8*t.Size)
	}
	return t.Convert(v)
}

func integer[T int8 | int16 | int32 | int64 | uint8 | uint16 | uint32 | uint64](bits uint64) float64 {
	return float64(T(bits))
}

// float16 decodes an IEEE 754 half-precision value: 1 sign bit, 5 exponent bits, 10 fraction bits.
func float16(bits uint64) float64 {
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	v := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		v = math.Ldexp(fraction, -24)
	case exponent == 31 && fraction == 0:
		v = math.Inf(1)
	case exponent == 31:
		v = math.NaN()
	}
	if bits&(1<<15) != 0 {
		return -v
	}
	return v
}

// Bits returns the first little-endian element of b, which has size bytes: 1, 2, 4 or 8.
func Bits(b []byte, size int) uint64 {
	switch size {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(binary.LittleEndian.Uint16(b))
	case 4:
		return uint64(binary.LittleEndian.Uint32(b))
	}
	return binary.LittleEndian.Uint64(b)
}
