package kernel

import "math"

var (
	sumF64Kernel    = define("sumF64", sumF64Generic)
	sumShortKernel  = define("sumShort", sumShortGeneric)
	sumShortsKernel = define("sumShorts", sumShortsGeneric)
	shortenKernel   = define("shorten", shortenGeneric)
	lengthenKernel  = define("lengthen", lengthenGeneric)
)

// AddF64 adds vectors: dst[i] += src[i].
func AddF64(dst, src []float64) { SumF64(dst, dst, src) }

// SumF64 adds vectors: dst[i] = x[i] + y[i]. dst may be x or y.
func SumF64(dst, x, y []float64) {
	same("SumF64: x", len(x), len(dst))
	same("SumF64: y", len(y), len(dst))
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		sumF64Kernel.run(dst[lo:hi], x[lo:hi], y[lo:hi])
	}
}

// SumShort is SumF64 for a y from Shorten. dst may be x.
func SumShort(dst, x []float64, y []float32) {
	same("SumShort: x", len(x), len(dst))
	same("SumShort: y", len(y), len(dst))
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		sumShortKernel.run(dst[lo:hi], x[lo:hi], y[lo:hi])
	}
}

// SumShorts is SumF64 for an x and a y from Shorten.
func SumShorts(dst []float64, x, y []float32) {
	same("SumShorts: x", len(x), len(dst))
	same("SumShorts: y", len(y), len(dst))
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		sumShortsKernel.run(dst[lo:hi], x[lo:hi], y[lo:hi])
	}
}

// Lengthen sets dst[i] to float64(x[i]), for an x from Shorten.
func Lengthen(dst []float64, x []float32) {
	same("Lengthen", len(dst), len(x))
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		lengthenKernel.run(dst[lo:hi], x[lo:hi])
	}
}

// Shorten sets dst[i] to float32(x[i]). It returns false as soon as it finds a conversion that is inexact; the contents of dst are
// then undefined.
func Shorten(dst []float32, x []float64) bool {
	same("Shorten", len(dst), len(x))
	const some = 1024 // a vector that loses bits does so nearly everywhere
	for lo := 0; lo < len(x); lo += some {
		hi := min(lo+some, len(x))
		if shortenKernel.run(dst[lo:hi], x[lo:hi]) != 0 {
			return false
		}
	}
	return true
}

func sumF64Generic(dst, x, y []float64) {
	for i, y := range y {
		dst[i] = quiet64(x[i] + y)
	}
}

func sumShortGeneric(dst, x []float64, y []float32) {
	for i, y := range y {
		dst[i] = quiet64(x[i] + float64(y))
	}
}

func sumShortsGeneric(dst []float64, x, y []float32) {
	for i, y := range y {
		dst[i] = quiet64(float64(x[i]) + float64(y))
	}
}

func lengthenGeneric(dst []float64, x []float32) {
	for i, x := range x {
		dst[i] = quiet64(float64(x))
	}
}

// shortenGeneric returns the bits that some element has lost.
func shortenGeneric(dst []float32, x []float64) (lost uint64) {
	for i, x := range x {
		dst[i] = float32(x)
		lost |= math.Float64bits(float64(dst[i])) ^ math.Float64bits(x)
	}
	return lost
}
