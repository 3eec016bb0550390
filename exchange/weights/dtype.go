package weights

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/dlnode/dlnode/internal/format/dtype"
)

// kind is an element type; see [dtype.Type].
type kind struct {
	name    string
	size    int
	convert func(bits uint64) float64
}

func kindOf(t dtype.Type) kind { return kind{t.Name, t.Size, t.Convert} }

var (
	float16, bfloat16, float32s, float64s = kindOf(dtype.Float16), kindOf(dtype.BFloat16), kindOf(dtype.Float32), kindOf(dtype.Float64)
	int8s, int16s, int32s, int64s         = kindOf(dtype.Int8), kindOf(dtype.Int16), kindOf(dtype.Int32), kindOf(dtype.Int64)
	uint8s, uint16s, uint32s, uint64s     = kindOf(dtype.Uint8), kindOf(dtype.Uint16), kindOf(dtype.Uint32), kindOf(dtype.Uint64)
	bools                                 = kindOf(dtype.Bool)
)

// value decodes the first element of b.
func (k kind) value(b []byte, big bool) float64 {
	v := dtype.Bits(b, k.size)
	if big {
		v = bits.ReverseBytes64(v) >> (64 - 8*k.size)
	}
	return k.convert(v)
}

// fill decodes len(dst) elements. It stops at the first one that is not finite as a float32, or is an integer that float32 can't
// represent exactly, and returns its index; len(dst) if there is none.
func (k kind) fill(dst []float32, b []byte, big bool) int {
	if !big && (k.name == float32s.name || k.name == bfloat16.name) {
		return fillBits(dst, b, k.size)
	}
	limit := math.MaxFloat32
	if k.name[0] == 'i' || k.name[0] == 'u' {
		limit = 1 << 24
	}
	for i := range dst {
		v := k.value(b[i*k.size:], big)
		if !(math.Abs(v) <= limit) { // also true for NaN
			return i
		}
		dst[i] = float32(v)
	}
	return len(dst)
}

// fillBits is fill for the types of most published models, which need no conversion: little-endian float32, and bfloat16, which is
// its upper half.
func fillBits(dst []float32, b []byte, size int) int {
	const exponent = 0xff << 23
	for i := range dst {
		var v uint32
		if size == 2 {
			v = uint32(binary.LittleEndian.Uint16(b[2*i:])) << 16
		} else {
			v = binary.LittleEndian.Uint32(b[4*i:])
		}
		if v&exponent == exponent {
			return i
		}
		dst[i] = math.Float32frombits(v)
	}
	return len(dst)
}
