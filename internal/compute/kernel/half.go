package kernel

import "math"

// Half is a vector of 16-bit floating-point numbers. Each of them is exactly a float32.
type Half struct {
	Bits    []uint16
	Float16 bool // IEEE 754 half precision; otherwise bfloat16
}

// Widen sets dst to the elements from at on.
func (h Half) Widen(dst []float32, at int) {
	const piece = 8192
	for ; len(dst) > piece; dst, at = dst[piece:], at+piece {
		h.widenRows(dst, 0, at, 0, 1, piece)
	}
	h.widenRows(dst, 0, at, 0, 1, len(dst))
}

// widenRows copies rows of n elements, the first of which begins at element at. Strides count elements.
func (h Half) widenRows(dst []float32, dstStride, at, stride, rows, n int) {
	if rows == 0 || n == 0 {
		return
	}
	fast, slow := widenBFloat16Kernel.run, fromBFloat16
	if h.Float16 {
		fast, slow = widenFloat16Kernel.run, fromFloat16
	}
	dst, src, whole := dst[:(rows-1)*dstStride+n], h.Bits[at:at+(rows-1)*stride+n], 0
	if fast != nil && n >= widenUnit {
		whole = n - n%widenUnit
		fast(&dst[0], &src[0], rows, whole, dstStride, stride)
	}
	for i := 0; i < rows && whole < n; i++ {
		for j := whole; j < n; j++ {
			dst[i*dstStride+j] = slow(src[i*stride+j])
		}
	}
}

// addRows adds a[i*aStride] times each row i to dst, in ascending order and by fused multiply-adds. It returns how many of the first
// elements of dst it has computed.
func (h Half) addRows(dst, a []float32, aStride, at, stride, rows int) int {
	const perCall = 64
	run, n := addRowsBFloat16Kernel.run, len(dst)-len(dst)%widenUnit
	if h.Float16 {
		run = addRowsFloat16Kernel.run
	}
	if run == nil || n == 0 {
		return 0
	}
	_, _ = a[(rows-1)*aStride], h.Bits[at+(rows-1)*stride+n-1]
	for i := 0; i < rows; i += perCall {
		run(&dst[0], &a[i*aStride], &h.Bits[at+i*stride], min(perCall, rows-i), n, aStride, stride)
	}
	return n
}

// widenUnit divides the n of the kernels that widen.
const widenUnit = 16

var (
	widenBFloat16Kernel = define[func(dst *float32, src *uint16, rows, n, dstStride, srcStride int)]("widenBFloat16", nil)
	widenFloat16Kernel  = define[func(dst *float32, src *uint16, rows, n, dstStride, srcStride int)]("widenFloat16", nil)

	addRowsBFloat16Kernel = define[func(dst, a *float32, src *uint16, rows, n, aStride, srcStride int)]("addRowsBFloat16", nil)
	addRowsFloat16Kernel  = define[func(dst, a *float32, src *uint16, rows, n, aStride, srcStride int)]("addRowsFloat16", nil)
)

func fromBFloat16(h uint16) float32 { return math.Float32frombits(uint32(h) << 16) }

// fromFloat16 makes a NaN quiet, as processors do.
func fromFloat16(h uint16) float32 {
	const infinity, rebias = 0x7c00, 0x1p112
	sign, size := uint32(h>>15)<<31, uint32(h&0x7fff)
	switch {
	case size > infinity:
		return math.Float32frombits(sign | nanBits32 | size<<13)
	case size == infinity:
		return math.Float32frombits(sign | infinityBits)
	}
	return math.Float32frombits(sign | math.Float32bits(math.Float32frombits(size<<13)*rebias))
}

// Halve sets dst to the 16-bit form of x. It returns false, and leaves dst undefined, if that would change a bit of any element.
func Halve(dst []uint16, x []float32, float16 bool) bool {
	same("Halve", len(dst), len(x))
	for i, v := range x {
		bits := math.Float32bits(v)
		h := uint16(bits >> 16)
		back := fromBFloat16(h)
		if float16 {
			h = h&0x8000 | uint16(math.Float32bits(v*0x1p-112)>>13)&0x7fff
			back = fromFloat16(h)
		}
		dst[i] = h
		if math.Float32bits(back) != bits {
			return false
		}
	}
	return true
}
