package weights

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// fill decodes len(dst) elements. It stops at the first one that is not finite as a float32, or is an integer that float32 can't
// represent exactly, and returns its index; len(dst) if there is none.
func (d data) fill(dst []float32, b []byte) int {
	if !d.big && (d.kind.Name == ndarray.Float32.Name || d.kind.Name == ndarray.BFloat16.Name) {
		return fillBits(dst, b, d.kind.Size)
	}
	limit := math.MaxFloat32
	if d.kind.Name[0] == 'i' || d.kind.Name[0] == 'u' {
		limit = 1 << 24
	}
	for i := range dst {
		v := d.kind.Decode(b[i*d.kind.Size:], d.big)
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

// copyBits is fill for the bits of bfloat16 or float16.
func (d data) copyBits(dst []uint16, b []byte) int {
	exponent := uint16(0xff << 7)
	if d.kind.Name == ndarray.Float16.Name {
		exponent = 0x1f << 10
	}
	const lanes = 0x0001_0001_0001_0001
	i, mask, one := 0, uint64(exponent)*lanes, uint64(exponent&-exponent)*lanes
	for ; !d.big && i+4 <= len(dst); i += 4 {
		w, four := binary.LittleEndian.Uint64(b[2*i:]), (*[4]uint16)(dst[i:])
		if (w&mask+one)&(0x8000*lanes) != 0 { // an exponent of all ones carries into the sign
			break
		}
		four[0], four[1], four[2], four[3] = uint16(w), uint16(w>>16), uint16(w>>32), uint16(w>>48)
	}
	for ; i < len(dst); i++ {
		dst[i] = binary.LittleEndian.Uint16(b[2*i:])
		if d.big {
			dst[i] = bits.ReverseBytes16(dst[i])
		}
		if dst[i]&exponent == exponent {
			return i
		}
	}
	return len(dst)
}
