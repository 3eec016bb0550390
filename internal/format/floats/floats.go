// Package floats stores the elements of a tensor as float32, bfloat16 or float16. It converts between these types only if no value
// changes, so the type in which a tensor is stored never affects a result.
package floats

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"slices"
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
)

// Type is an element type, named as in a safetensors file.
type Type string

// The element types.
const (
	BF16 Type = "BF16"
	F16  Type = "F16"
	F32  Type = "F32"
)

// Size returns the bytes of an element, or 0 for an unknown type.
func (t Type) Size() int {
	switch t {
	case BF16, F16:
		return 2
	case F32:
		return 4
	}
	return 0
}

// ChunkLen is the number of elements that are converted at a time. They stay in the CPU cache until they are hashed.
const ChunkLen = 16 << 10

// Values are the elements of a tensor, in Float32 or in Half.
type Values kernel.Values

// Make returns n zeros.
func Make(t Type, n int) Values {
	if t == F32 {
		return Values{Float32: pages.Float32s(n)}
	}
	return Values{Half: kernel.Half{Bits: pages.Make[uint16](n), Float16: t == F16}}
}

// Len returns the number of elements.
func (v Values) Len() int { return len(v.Float32) + len(v.Half.Bits) }

// Type returns the type in which the elements are stored.
func (v Values) Type() Type {
	switch {
	case v.Half.Bits == nil:
		return F32
	case v.Half.Float16:
		return F16
	}
	return BF16
}

// Slice returns the elements from lo to hi, or to the end, without copying them.
func (v Values) Slice(lo, hi int) Values {
	hi = min(hi, v.Len())
	if v.Type() == F32 {
		v.Float32 = v.Float32[lo:hi]
	} else {
		v.Half.Bits = v.Half.Bits[lo:hi]
	}
	return v
}

// CopyTo converts the elements to the type of dst, which has the same length. It reports whether that type represents all of them exactly.
func (v Values) CopyTo(dst Values) bool {
	switch {
	case v.Type() == dst.Type():
		copy(dst.memory(), v.memory())
	case dst.Type() == F32:
		v.Half.Widen(dst.Float32, 0)
	case v.Type() == F32:
		return kernel.Halve(dst.Half.Bits, v.Float32, dst.Half.Float16)
	default:
		return v.As(F32).CopyTo(dst)
	}
	return true
}

// As returns the elements in a type that represents them exactly. It copies them unless they have that type.
func (v Values) As(t Type) Values {
	if v.Type() == t {
		return v
	}
	dst := Make(t, v.Len())
	v.mustCopyTo(dst)
	return dst
}

func (v Values) mustCopyTo(dst Values) {
	if !v.CopyTo(dst) {
		panic("floats: the values are not exact in " + dst.Type())
	}
}

// Narrowest returns the first of BF16, F16 and F32 that represents all elements of the parts exactly. The result does not depend on how
// they are stored.
func Narrowest(parts ...Values) Type {
	for _, t := range []Type{BF16, F16} {
		if !slices.ContainsFunc(parts, func(v Values) bool { return !v.fits(t) }) {
			return t
		}
	}
	return F32
}

func (v Values) fits(t Type) bool {
	if v.Type() == t {
		return true
	}
	buf := Make(t, min(v.Len(), ChunkLen))
	for at := 0; at < v.Len(); at += ChunkLen {
		if chunk := v.Slice(at, at+ChunkLen); !chunk.CopyTo(buf.Slice(0, chunk.Len())) {
			return false
		}
	}
	return true
}

// Equal reports whether two vectors of the same type have the same bits.
func (v Values) Equal(w Values) bool { return bytes.Equal(v.memory(), w.memory()) }

// IsZero reports whether all bits are zero.
func (v Values) IsZero() bool {
	b := v.memory()
	return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1])
}

// memory returns the elements in the byte order of the machine, not a copy.
func (v Values) memory() []byte {
	if v.Type() == F32 {
		return pages.BytesOf(v.Float32)
	}
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v.Half.Bits))), 2*v.Len())
}

var littleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

// swap reverses the bytes of each element of b.
func (t Type) swap(b []byte) []byte {
	for element := range slices.Chunk(b, t.Size()) {
		slices.Reverse(element)
	}
	return b
}

// Bytes returns the elements in little-endian order. On such a machine, they are not copied.
func (v Values) Bytes() []byte {
	if littleEndian {
		return v.memory()
	}
	return v.Type().swap(slices.Clone(v.memory()))
}

// Read fills v with little-endian elements of its type.
func (v Values) Read(r io.Reader) error {
	_, err := io.ReadFull(r, v.memory())
	if !littleEndian {
		v.Type().swap(v.memory())
	}
	return err
}

// Chunks yields the bytes of v.As(t) in small parts, each of which is valid until the next.
func (v Values) Chunks(t Type) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var buf Values
		if v.Type() != t {
			buf = Make(t, min(v.Len(), ChunkLen))
		}
		for at := 0; at < v.Len(); at += ChunkLen {
			chunk := v.Slice(at, at+ChunkLen)
			if v.Type() != t {
				buf = buf.Slice(0, chunk.Len())
				chunk.mustCopyTo(buf)
				chunk = buf
			}
			if !yield(chunk.Bytes()) {
				return
			}
		}
	}
}
