package fmath

import "math"

// The constants of Exp32 and of the functions that use it.
const (
	// Adding ExpMagic32 to |t| < 2^22 puts the nearest integer, plus the bias of an exponent, into the lowest bits.
	// A shift by 23 bits makes an exponent of them.
	ExpMagic32 = 0x1.8p23 + 127

	Log2e32 = 0x1.715476p+0
	// What is left of x after k*Ln2Hi32 is exact: a multiple of 2^-25, below 1/2.
	Ln2Hi32 = 0x1.62e43p-1
	Ln2Lo32 = -0x1.05c61p-29

	ExpMax32   = 89   // e^x overflows from here on
	ExpMin32   = -104 // e^x rounds to 0 from here on
	Expm1Min32 = -20  // e^x - 1 rounds to -1 from here on
	TanhMax32  = 10   // tanh rounds to 1 from here on
)

// ExpCoeff32 define p in e^r - 1 = r + r²·p(r). The last is 1/2. The others give the least relative error over
// |r| <= ln2/2, 2^-25.97. They were found by Remez' exchange algorithm, one after the other from the lowest power on:
// each was rounded to float32 before the next was computed.
var ExpCoeff32 = []float32{0x1.6e59d2p-10, 0x1.12347p-7, 0x1.555446p-5, 0x1.5554ap-3, 0.5}

// Exp32 returns e^x within 1.1 ulp.
func Exp32(x float32) float32 {
	if x < ExpMin32 {
		return 0
	}
	r, t := expReduce32(min(x, ExpMax32))
	a, b := powerFactors32(t)
	return Quiet32(FMA32(a, expm1Reduced32(r), a) * b)
}

// Expm1F32 returns e^x - 1 within 1.7 ulp. It keeps the sign of a zero.
func Expm1F32(x float32) float32 {
	r, t := expReduce32(max(min(x, ExpMax32), Expm1Min32))
	a, b := powerFactors32(t)
	return withSignOf(FMA32(a, expm1Reduced32(r), a-reciprocalOfPower32(b))*b, x)
}

// Logistic32 returns 1/(1+e^-x) within 2.5 ulp.
func Logistic32(x float32) float32 {
	e := Exp32(-Abs32(x))
	if x < 0 {
		return e / (1 + e)
	}
	return Quiet32(1 / (1 + e))
}

// Tanh32 returns the hyperbolic tangent within 2 ulp. It keeps the sign of a zero.
func Tanh32(x float32) float32 {
	a := min(Abs32(x), TanhMax32)
	q, two := ExpParts32(a + a)
	m := FMA32(two, q, two-1) // e^2|x| - 1
	y := m / (m + 2)
	if m < 1 {
		half := float32(m * 0.5)
		y = FMA32(-y, half, half) // m/2*(1-y) is y, but more accurate
	}
	return withSignOf(y, x)
}

// ExpParts32 returns q and a power of two with e^x = two*(q+1), for |x| <= 87. For NaN, q is any NaN.
func ExpParts32(x float32) (q, two float32) {
	r, t := expReduce32(x)
	return expm1Reduced32(r), math.Float32frombits(math.Float32bits(t) << 23)
}

// expReduce32 returns r and t = k + ExpMagic32, where k is an integer, x = k·ln2 + r and |r| <= ln2/2.
func expReduce32(x float32) (r, t float32) {
	t = FMA32(x, Log2e32, ExpMagic32)
	k := t - ExpMagic32
	return FMA32(k, -Ln2Lo32, FMA32(k, -Ln2Hi32, x)), t
}

// expm1Reduced32 returns e^r - 1 for |r| <= ln2/2.
func expm1Reduced32(r float32) float32 { return FMA32(float32(polynomial32(r, ExpCoeff32)*r), r, r) }

// powerFactors32 returns 2^⌈k/2⌉ and 2^⌊k/2⌋ for t = k + ExpMagic32. Both are normal numbers even if 2^k is not.
func powerFactors32(t float32) (a, b float32) {
	sum := math.Float32bits(t) + 127 // its lowest bits are the sum of the two biased exponents
	half := sum >> 1
	return math.Float32frombits((sum - half) << 23), math.Float32frombits(half << 23)
}

// reciprocalOfPower32 returns 1/x for a power of two.
func reciprocalOfPower32(x float32) float32 {
	return math.Float32frombits(254<<23 - math.Float32bits(x))
}
