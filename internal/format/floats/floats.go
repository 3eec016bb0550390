// Package floats stores the elements of a tensor as float32, bfloat16, float16 or quantized blocks. It converts between these types only
// if no value changes, so the type in which a tensor is stored never affects a result. Nothing is converted to a quantized type.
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

// block returns the number of elements that are stored together, and their bytes. These are 0 for an unknown type.
func (t Type) block() (n, size int) {
	switch t {
	case BF16, F16:
		return 1, 2
	case F32:
		return 1, 4
	}
	if f := t.blocks().Format; f != nil {
		return f.Len, f.Bytes
	}
	return 1, 0
}

// Holds reports whether the type is known, and can store n elements.
func (t Type) Holds(n int) bool {
	unit, size := t.block()
	return size > 0 && n%max(unit, t.blocks().Rows) == 0
}

// Bytes returns the size of n elements.
func (t Type) Bytes(n int) int64 {
	unit, size := t.block()
	return int64(n/unit) * int64(size)
}

// Len returns the number of elements that fit into some bytes. The type must be known.
func (t Type) Len(bytes int64) int {
	unit, size := t.block()
	return int(bytes/int64(size)) * unit
}

// ChunkLen is the number of elements that are converted at a time. They stay in the CPU cache until they are hashed.
const ChunkLen = 16 << 10

// Values are the elements of a tensor, in Float32, Half or Blocks.
type Values kernel.Values

// Make returns n zeros.
func Make(t Type, n int) Values {
	if t == F32 {
		return Values{Float32: pages.Float32s(n)}
	}
	if b := t.blocks(); b.Format != nil {
		b.Data = pages.Make[byte](int(t.Bytes(n)))
		return Values{Blocks: b}
	}
	return Values{Half: kernel.Half{Bits: pages.Make[uint16](n), Float16: t == F16}}
}

// Len returns the number of elements.
func (v Values) Len() int { return kernel.Values(v).Len() }

// Type returns the type in which the elements are stored.
func (v Values) Type() Type {
	switch {
	case v.Quantized():
		return Quantized(v.Blocks.Format, v.Blocks.Rows)
	case v.Half.Bits == nil:
		return F32
	case v.Half.Float16:
		return F16
	}
	return BF16
}

// Slice returns the elements from lo to hi, or to the end, without copying them. Quantized values are cut between
// blocks, in the stored order. Such a part of a matrix that is stored by columns can be read, hashed and copied to its
// own type, but not decoded.
func (v Values) Slice(lo, hi int) Values {
	hi = min(hi, v.Len())
	switch t := v.Type(); {
	case t == F32:
		v.Float32 = v.Float32[lo:hi]
	case v.Quantized():
		v.Blocks.Data = v.Blocks.Data[t.Bytes(lo):t.Bytes(hi)]
	default:
		v.Half.Bits = v.Half.Bits[lo:hi]
	}
	return v
}

// Copy fills dst with the elements that start at index at.
func (v Values) Copy(dst []float32, at int) { kernel.Values(v).Copy(dst, at) }

// CopyTo converts the elements to the type of dst, which has the same length. It reports whether that type represents all of them exactly.
func (v Values) CopyTo(dst Values) bool {
	switch {
	case v.Type() == dst.Type():
		copy(dst.memory(), v.memory())
	case dst.Type() == F32:
		v.Copy(dst.Float32, 0)
	case dst.Quantized():
		return false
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
// they are stored, except that a single quantized part keeps its type.
func Narrowest(parts ...Values) Type {
	if len(parts) == 1 && parts[0].Quantized() {
		return parts[0].Type()
	}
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
	} else if v.Quantized() {
		return false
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

// Same reports whether two vectors are the same narrow elements in the same memory.
func (v Values) Same(w Values) bool {
	a, b := v.memory(), w.memory()
	return v.Type() != F32 && v.Type() == w.Type() && len(a) > 0 && len(a) == len(b) && &a[0] == &b[0]
}

// IsZero reports whether all bits are zero.
func (v Values) IsZero() bool {
	b := v.memory()
	return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1])
}

// memory returns the elements in the byte order of the machine, not a copy.
func (v Values) memory() []byte {
	if v.Type() == F32 {
		return pages.BytesOf(v.Float32)
	} else if v.Quantized() {
		return v.Blocks.Data
	}
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v.Half.Bits))), 2*v.Len())
}

var littleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

// swap reverses the bytes of each element of b.
func (t Type) swap(b []byte) []byte {
	for element := range slices.Chunk(b, int(t.Bytes(1))) {
		slices.Reverse(element)
	}
	return b
}

// Bytes returns the elements in little-endian order. On such a machine, they are not copied.
func (v Values) Bytes() []byte {
	if littleEndian || v.Quantized() {
		return v.memory()
	}
	return v.Type().swap(slices.Clone(v.memory()))
}

// AppendFloat32s appends values in little-endian order.
func AppendFloat32s(dst []byte, values []float32) []byte {
	all := append(dst, pages.BytesOf(values)...)
	if !littleEndian {
		F32.swap(all[len(dst):])
	}
	return all
}

// DecodeFloat32s fills dst from the little-endian values at the start of b.
func DecodeFloat32s(dst []float32, b []byte) {
	memory := pages.BytesOf(dst)
	copy(memory, b[:len(memory)])
	if !littleEndian {
		F32.swap(memory)
	}
}

// Read fills v with little-endian elements of its type.
func (v Values) Read(r io.Reader) error {
	_, err := io.ReadFull(r, v.memory())
	if !littleEndian && !v.Quantized() {
		v.Type().swap(v.memory())
	}
	return err
}

// Chunks yields the bytes of v.As(t) in small parts, each of which is valid until the next.
func (v Values) Chunks(t Type) iter.Seq[[]byte] {
	if v.Quantized() && t == F32 {
		return v.decodedChunks
	}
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
