//go:build !(386 || amd64 || arm || arm64 || loong64 || mips64le || mipsle || ppc64le || riscv64 || wasm)

package allreduce

import (
	"encoding/binary"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// wire64 returns the elements of v in wire form, in new memory.
func wire64(v []float64) []byte {
	b := make([]byte, 0, 8*len(v))
	for _, x := range v {
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(x))
	}
	return b
}

// wire32 returns the elements of v in wire form, in new memory.
func wire32(v []float32) []byte {
	b := make([]byte, 0, 4*len(v))
	for _, x := range v {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(x))
	}
	return b
}

// floats64 always returns false: elements must be converted.
func floats64([]byte) ([]float64, bool) { return nil, false }

// storeWire stores the float32 of a frame in dst.
func storeWire(dst []float32, f Frame) {
	src := f.appendPayload(nil)
	for i := range dst {
		dst[i] = math.Float32frombits(binary.LittleEndian.Uint32(src[4*i:]))
	}
}

// shortenWire stores the float64 in src as float32 in dst, both in wire form, and reports whether all keep their bits.
func shortenWire(dst, src []byte) bool {
	v := make([]float32, len(src)/8)
	exact := kernel.Shorten(v, read64(src))
	copy(dst, wire32(v))
	return exact
}

// read64 returns the elements in b, in new memory.
func read64(b []byte) []float64 {
	v := make([]float64, len(b)/8)
	setWire(v, b, 8)
	return v
}

// read32 returns the elements in b, in new memory.
func read32(b []byte) []float32 {
	v := make([]float32, len(b)/4)
	storeWire(v, Frame{Payload: b})
	return v
}
