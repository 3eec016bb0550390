package kernel

import "github.com/dlnode/dlnode/internal/compute/fmath"

// The transforms of F(4, 3) evaluate polynomials at 0, ±pointA, ±pointB and ∞. Points near 1 lose far less precision than the usual ±1
// and ±2 (Barabasz et al. 2020), and these have exact powers in float32.
const (
	pointA, pointB = 0.625, 1.5

	squareA, squareB = pointA * pointA, pointB * pointB
	cubeA, cubeB     = squareA * pointA, squareB * pointB

	// The inverse of the product of each point's distances to the other finite points.
	weight0 = 1 / (squareA * squareB)
	weightA = 1 / (2 * squareA * (squareA - squareB))
	weightB = 1 / (2 * squareB * (squareB - squareA))
)

// The constants from which another processor can repeat the transforms.
const (
	WinogradPointA, WinogradPointB                    = pointA, pointB
	WinogradWeight0, WinogradWeightA, WinogradWeightB = weight0, weightA, weightB
)

// transform applies a small matrix to n vectors at once, count times. Element k of vector j is src[k*srcStep+j], and likewise in dst.
// Both then advance by their next. n is a multiple of 16.
//
// A transform whose result only feeds a product may write any NaN.
type transform = func(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int)

var (
	inputKernel      = define("winogradInput", winogradInputGeneric)           // Bᵀ: 6 inputs to 6 points
	inputGradKernel  = define("winogradInputGrad", winogradInputGradGeneric)   // B; it adds to the first two results, where tiles overlap
	outputKernel     = define("winogradOutput", winogradOutputGeneric)         // Aᵀ: 6 points to 4 outputs
	outputGradKernel = define("winogradOutputGrad", winogradOutputGradGeneric) // A
	tapsKernel       = define("winogradTaps", winogradTapsGeneric)             // G: 3 taps to 6 points
	tapsGradKernel   = define("winogradTapsGrad", winogradTapsGradGeneric)     // Gᵀ
)

// strided is the vectors of one side of a transform.
type strided struct {
	x          []float32
	step, next int
}

// transformAll runs a transform in calls of bounded length: see piece.
func transformAll(f transform, dst, src strided, n, count int) {
	for lo, hi := piece(0, n); lo < hi; lo, hi = piece(hi, n) {
		some := 8192 / (hi - lo)
		for i := 0; i < count; i += some {
			f(dst.x[i*dst.next+lo:], src.x[i*src.next+lo:], hi-lo, min(some, count-i), dst.step, src.step, dst.next, src.next)
		}
	}
}

// eachVector calls do with the first element of each vector of a transform.
func eachVector(dst, src []float32, n, count, dstNext, srcNext int, do func(y, x []float32)) {
	for i := range count {
		for j := range n {
			do(dst[i*dstNext+j:], src[i*srcNext+j:])
		}
	}
}

func winogradInputGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		y[0] = fma(squareA*squareB, x[0], fma(-squareA-squareB, x[2*s], x[4*s]))
		even, odd := fma(-squareB, x[2*s], x[4*s]), fma(-squareB, x[s], x[3*s])
		y[d], y[2*d] = fma(pointA, odd, even), fma(-pointA, odd, even)
		even, odd = fma(-squareA, x[2*s], x[4*s]), fma(-squareA, x[s], x[3*s])
		y[3*d], y[4*d] = fma(pointB, odd, even), fma(-pointB, odd, even)
		y[5*d] = fma(squareA*squareB, x[s], fma(-squareA-squareB, x[3*s], x[5*s]))
	})
}

func winogradInputGradGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		sumA, sumB, diffA, diffB := x[s]+x[2*s], x[3*s]+x[4*s], x[s]-x[2*s], x[3*s]-x[4*s]
		y[0] = quiet32(fma(squareA*squareB, x[0], y[0]))
		y[2*d] = quiet32(fma(-squareA, sumB, fma(-squareB, sumA, float32((-squareA-squareB)*x[0]))))
		y[4*d] = quiet32(sumA + sumB + x[0])
		y[d] = quiet32(fma(-squareA*pointB, diffB, fma(-squareB*pointA, diffA, fma(squareA*squareB, x[5*s], y[d]))))
		y[3*d] = quiet32(fma(pointB, diffB, fma(pointA, diffA, float32((-squareA-squareB)*x[5*s]))))
		y[5*d] = quiet32(x[5*s])
	})
}

func winogradOutputGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		sumA, sumB, diffA, diffB := x[s]+x[2*s], x[3*s]+x[4*s], x[s]-x[2*s], x[3*s]-x[4*s]
		y[0] = quiet32(sumA + sumB + x[0])
		y[d] = quiet32(fma(pointB, diffB, float32(pointA*diffA)))
		y[2*d] = quiet32(fma(squareB, sumB, float32(squareA*sumA)))
		y[3*d] = quiet32(fma(cubeB, diffB, fma(cubeA, diffA, x[5*s])))
	})
}

func winogradOutputGradGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		y[0], y[5*d] = x[0], x[3*s]
		even, odd := fma(squareA, x[2*s], x[0]), fma(squareA, x[3*s], x[s])
		y[d], y[2*d] = fma(pointA, odd, even), fma(-pointA, odd, even)
		even, odd = fma(squareB, x[2*s], x[0]), fma(squareB, x[3*s], x[s])
		y[3*d], y[4*d] = fma(pointB, odd, even), fma(-pointB, odd, even)
	})
}

func winogradTapsGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		y[0], y[5*d] = weight0*x[0], x[2*s]
		even := float32(weightA * fma(squareA, x[2*s], x[0]))
		y[d], y[2*d] = fma(weightA*pointA, x[s], even), fma(-weightA*pointA, x[s], even)
		even = float32(weightB * fma(squareB, x[2*s], x[0]))
		y[3*d], y[4*d] = fma(weightB*pointB, x[s], even), fma(-weightB*pointB, x[s], even)
	})
}

func winogradTapsGradGeneric(dst, src []float32, n, count, dstStep, srcStep, dstNext, srcNext int) {
	fma, d, s := fmath.FMA32, dstStep, srcStep
	eachVector(dst, src, n, count, dstNext, srcNext, func(y, x []float32) {
		sumA, sumB, diffA, diffB := x[s]+x[2*s], x[3*s]+x[4*s], x[s]-x[2*s], x[3*s]-x[4*s]
		y[0] = quiet32(fma(weightB, sumB, fma(weightA, sumA, float32(weight0*x[0]))))
		y[d] = quiet32(fma(weightB*pointB, diffB, float32(weightA*pointA*diffA)))
		y[2*d] = quiet32(fma(weightB*squareB, sumB, fma(weightA*squareA, sumA, x[5*s])))
	})
}
