package device

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// A Sum describes the exact sum of some gradients, as in package exact. Each term is quantized if its window is, then
// rounded to the grid of its window, and added.
type Sum struct {
	Windows []Window
	Terms   int
	Bits    int // of a rounded term, as from exact.Bits

	QuantizedBits int // as for kernel.Quantize; unused without a quantized window

	// IsWhole says that no other terms exist. The results then are the sums in float32, quantized again if their
	// window is. Otherwise they are the integers, in float64.
	IsWhole bool
}

// A Window is the part of a Sum for one tensor.
type Window struct {
	Lo, Hi      int // its elements in the whole gradient, by which they are quantized
	IsQuantized bool

	Terms  Buffer // a row of float32 for each term, padded with zeros to RowLen elements
	Result Buffer // with RowLen elements, of which the padding is undefined
}

// RowLen returns the number of elements, rounded up to the Alignment of float32.
func (w Window) RowLen() int {
	const unit = Alignment / 4
	return (w.Hi - w.Lo + unit - 1) / unit * unit
}

// A Summer computes a Sum.
type Summer interface {
	// Run takes the exponent of each window's grid. With a quantized window, it also takes the noise of each term, and
	// then that of the whole. The report is complete after the next Wait.
	Run(exponents []int16, noise []rng.Stream) *Report
	Close()
}

// A Report says what a Sum has seen. If any term exceeds its grid, the results and Ints are undefined.
type Report struct {
	Ints   uint64  // the sum of all integers, mod 2^64
	Fields []uint8 // the greatest exponent field in each window
	Excess []int   // of each term, as from exact.Beyond
}

// NotFinite is the Report.Excess of a term with a NaN or an infinity.
const NotFinite = math.MaxInt16

// A Vector describes a vector of 32-bit words that lies in several buffers.
type Vector struct {
	Parts    []Part
	PieceLen int
}

// A Part is a range of a Vector. It needs no alignment but that of its elements.
type Part struct {
	Buffer
	IsBytes bool // each byte stands for the float32 with its value
}

// Len returns the number of words.
func (p Part) Len() int {
	if p.IsBytes {
		return p.Bytes
	}
	return p.Bytes / 4
}

// A Checksum computes the CRC-32C of the CRC-32Cs of the pieces of a Vector.
type Checksum interface {
	// Run sets the result by the next Wait.
	Run(result *uint32)
	Close()
}
