package arrays

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Header describes a NumPy array, and converts its values.
type Header struct {
	Name  string // for messages
	Type  string // such as "f4"
	Shape []int

	// Rounds lets Convert round large integers. It is for measurements, as opposed to IDs.
	Rounds bool

	// Nonfinite lets Convert take NaN and infinite values.
	Nonfinite bool

	element   ndarray.DType
	bigEndian bool
}

// Width returns the number of values per sample.
func (h *Header) Width() int { return ndarray.Size(h.Shape[1:]) }

// HasBytes reports whether the dtype is uint8 or bool.
func (h *Header) HasBytes() bool { return h.element.Size == 1 && h.Type != "i1" }

// IsWide reports whether the dtype has values that float32 lacks.
func (h *Header) IsWide() bool { return h.element.Size >= 4 && h.Type != "f4" }

// Value decodes one element, and reports whether the dtype is an integer type.
func (h *Header) Value(b []byte) (v float64, whole bool) {
	return h.element.Decode(b, h.bigEndian), h.Type[0] != 'f'
}

// Convert converts the first elements of src to float32 and divides them by scale. It fails for values that are out of
// range and, if scale is 1 and Rounds is not set, for integers that would be rounded.
func (h *Header) Convert(dst []float32, src []byte, scale float64) error {
	const exponentOfInfinity, quietNaN = 255, 0x7fc00000
	if h.convertUnchecked(dst, src, scale) && kernel.MaxExponent(dst) < exponentOfInfinity {
		return nil
	}
	for i := range dst {
		v, whole := h.Value(src[i*h.element.Size:])
		dst[i] = float32(v / scale)
		switch {
		case h.Nonfinite && math.IsNaN(v):
			dst[i] = math.Float32frombits(quietNaN) // records must have the same bytes on all processors
		case h.Nonfinite && math.IsInf(v, 0):
		case math.IsNaN(v) || math.Abs(v/scale) > math.MaxFloat32:
			return fmt.Errorf("value %d is %v, expected a finite number in the range of float32", i, v)
		case whole && scale == 1 && !h.Rounds && float64(dst[i]) != v:
			return fmt.Errorf("value %d is %v, which float32 cannot represent exactly", i, v)
		}
	}
	return nil
}

// convertUnchecked is the fast path for the most usual types. It returns false for the others.
func (h *Header) convertUnchecked(dst []float32, src []byte, scale float64) bool {
	switch {
	case h.HasBytes():
		ScaleBytes(dst, src, scale)
	case h.bigEndian:
		return false
	case h.Type == "f4":
		floats.DecodeFloat32s(dst, src)
		for i := 0; scale != 1 && i < len(dst); i++ {
			dst[i] = float32(float64(dst[i]) / scale)
		}
	case h.Type == "f8":
		for i := range dst {
			dst[i] = float32(math.Float64frombits(binary.LittleEndian.Uint64(src[8*i:])) / scale)
		}
	default:
		return false
	}
	return true
}

// ScaleBytes fills dst with the first bytes of src, divided by scale.
func ScaleBytes(dst []float32, src []byte, scale float64) {
	src = src[:len(dst)]
	switch scale {
	case 255:
		kernel.Unit(dst, src)
	case 1:
		for i, b := range src {
			dst[i] = float32(b)
		}
	default:
		for i, b := range src {
			dst[i] = float32(float64(b) / scale)
		}
	}
}
