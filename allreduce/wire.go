package allreduce

import (
	"encoding/binary"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// sumWire sets dst to the sum of x and as many elements in wire form, of 8 bytes or, as float32, of 4. dst may be x.
func sumWire(dst, x []float64, src []byte, size int) {
	if size == 4 {
		kernel.SumShort(dst, x, read32(src))
		return
	}
	if v, ok := floats64(src); ok {
		kernel.SumF64(dst, x, v)
		return
	}
	for i := range dst {
		dst[i] = x[i] + float64At(src[8*i:])
	}
}

// sumShortWire is sumWire for an x of float32.
func sumShortWire(dst []float64, x []float32, src []byte, size int) {
	if size == 4 {
		kernel.SumShorts(dst, x, read32(src))
		return
	}
	v, ok := floats64(src)
	if !ok {
		setWire(dst, src, size)
		v = dst
	}
	kernel.SumShort(dst, v, x)
}

// setWire stores len(dst) elements in wire form into dst; see sumWire.
func setWire(dst []float64, src []byte, size int) {
	if size == 4 {
		kernel.Lengthen(dst, read32(src))
		return
	}
	if v, ok := floats64(src); ok {
		copy(dst, v)
		return
	}
	for i := range dst {
		dst[i] = float64At(src[8*i:])
	}
}

// addFloats adds src to dst.
func addFloats(dst, src []float64) { kernel.AddF64(dst, src) }

func float64At(b []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(b)) }
