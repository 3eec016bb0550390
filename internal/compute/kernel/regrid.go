package kernel

import "math"

var (
	regridKernel    = define("regrid", regridGeneric)
	regridAddKernel = define("regridAdd", regridAddGeneric)
)

// Regrid rounds numbers to multiples of unit, as RoundNew and Narrow do together, but without float64:
//
//	for i := range g {
//		n := RoundToEven(float64(g[i]) / unit)
//		dst[i] = float32(n * unit * factor)
//		ints += uint64(int64(n))
//		field = max(field, MaxExponent(g[i:i+1]))
//	}
//
// It panics unless [CanRegrid] is true. dst may be g. If some |n| > 2^53, dst and ints are undefined.
func Regrid(dst, g []float32, unit, factor float64) (ints uint64, field uint8) {
	return regrid(regridKernel.run, dst, g, unit, factor)
}

// RegridAdd is Regrid with a second term, a result of Regrid with the same unit and the factor 1:
//
//	dst[i] = float32((float64(dst[i]) + n*unit) * factor)
func RegridAdd(dst, g []float32, unit, factor float64) (ints uint64, field uint8) {
	return regrid(regridAddKernel.run, dst, g, unit, factor)
}

// CanRegrid reports whether Regrid can round to these multiples: unit and factor must be powers of two. Sums of two
// multiples are rounded only once, so no result may be subnormal, and the constants of the loop must be normal as well.
func CanRegrid(unit, factor float64) bool {
	power := func(x float64) bool { fraction, _ := math.Frexp(x); return fraction == 0.5 }
	normal := func(x, most float64) bool { return x >= 0x1p-126 && x <= most }
	return power(unit) && power(factor) && normal(unit, 0x1p67) && normal(factor, 0x1p126) && normal(unit*factor, 0x1p67)
}

// regridBits is the length of the parts that an integer is cut into: three have 53 bits, and the sum of a piece's parts
// fits an int32.
const regridBits = 18

// regridConst has the numbers that Regrid computes once. Adding 1.5·2^23 times a power of two to a smaller float32 rounds that
// to a multiple of the power, which the low bits of the sum hold as an integer.
type regridConst struct{ high, middle, low, factor float32 }

func regrid(part func(dst, g []float32, c regridConst) (high, middle, low int32, top uint32), dst, g []float32, unit, factor float64) (ints uint64, field uint8) {
	same("Regrid", len(g), len(dst))
	if !CanRegrid(unit, factor) {
		panic("kernel: Regrid: unsupported unit or factor")
	}
	const rounds, shift = 0x1.8p23, 1 << regridBits
	c := regridConst{float32(rounds * shift * shift * unit), float32(rounds * shift * unit), float32(rounds * unit), float32(factor)}
	top := uint32(0)
	for lo, hi := piece(0, len(g)); lo < hi; lo, hi = piece(hi, len(g)) {
		high, middle, low, t := part(dst[lo:hi], g[lo:hi], c)
		ints += uint64(int64(high))<<(2*regridBits) + uint64(int64(middle))<<regridBits + uint64(int64(low))
		top = max(top, t)
	}
	return ints, uint8(top >> 23)
}

func regridGeneric(dst, g []float32, c regridConst) (high, middle, low int32, top uint32) {
	for i, x := range g {
		r, h, m, l := c.round(x)
		dst[i] = r * c.factor
		high, middle, low = high+h, middle+m, low+l
		top = max(top, math.Float32bits(x)&absMask32)
	}
	return high, middle, low, top
}

func regridAddGeneric(dst, g []float32, c regridConst) (high, middle, low int32, top uint32) {
	for i, x := range g {
		r, h, m, l := c.round(x)
		dst[i] = (dst[i] + r) * c.factor
		high, middle, low = high+h, middle+m, low+l
		top = max(top, math.Float32bits(x)&absMask32)
	}
	return high, middle, low, top
}

// round returns x rounded to a multiple of the unit, and the three parts of its fixed-point integer. Only the last addition to a
// constant loses bits; it rounds to even because the higher parts are even.
func (c *regridConst) round(x float32) (r float32, high, middle, low int32) {
	h := x + c.high
	rest := x - (h - c.high)
	m := rest + c.middle
	rest -= m - c.middle
	l := rest + c.low
	steps := func(sum, constant float32) int32 { return int32(math.Float32bits(sum) - math.Float32bits(constant)) }
	return (x - rest) + (l - c.low), steps(h, c.high), steps(m, c.middle), steps(l, c.low)
}
