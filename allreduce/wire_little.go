//go:build 386 || amd64 || arm || arm64 || loong64 || mips64le || mipsle || ppc64le || riscv64 || wasm

package allreduce

import (
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// These machines have the wire's byte order, so elements are sent, added and stored without conversion.

// wire64 returns the elements of v in wire form, in the memory of v.
func wire64(v []float64) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), 8*len(v))
}

// wire32 returns the elements of v in wire form, in the memory of v.
func wire32(v []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), 4*len(v))
}

// floats64 returns the elements in b, or false if they are not aligned.
func floats64(b []byte) ([]float64, bool) {
	p := unsafe.Pointer(unsafe.SliceData(b))
	if uintptr(p)%8 != 0 {
		return nil, false
	}
	return unsafe.Slice((*float64)(p), len(b)/8), true
}

// storeWire stores the float32 of a frame in dst.
func storeWire(dst []float32, f Frame) { f.appendPayload(wire32(dst)[:0]) }

// shortenWire stores the float64 in src as float32 in dst, both in wire form, and reports whether all keep their bits.
func shortenWire(dst, src []byte) bool {
	v, ok := floats64(src)
	return ok && kernel.Shorten(read32(dst), v)
}

// read64 returns the elements in b, in the memory of b.
func read64(b []byte) []float64 {
	v, _ := floats64(b)
	return v
}

// read32 returns the elements in b, in the memory of b.
func read32(b []byte) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/4)
}
