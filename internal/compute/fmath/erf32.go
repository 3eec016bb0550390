package fmath

// The limits of Erf32 and Erfc32.
const (
	ErfMax32  = 4      // erf rounds to 1 from here on
	ErfcMax32 = 10.125 // erfc rounds to 0 from here on
)

// ErfCoeff32 define p in erf(x) = x + x·p(x²), with a relative error of 2^-29.4 for |x| <= 1.
var ErfCoeff32 = []float32{
	0x1.4771fcp-14, -0x1.a3515ep-11, 0x1.53f224p-8, -0x1.b7f71ap-6, 0x1.ce2ce6p-4, -0x1.81273ep-2, 0x1.06eba8p-3,
}

// ErfcCoeff32 define p in erfc(a) = e^(-a²)·p((a-2)/(a+2))/(a+2), with a relative error of 2^-24.4 for a from 0 to
// ErfcMax32.
var ErfcCoeff32 = []float32{
	-0x1.e681eep-12, -0x1.8ccc9cp-11, 0x1.86e3bep-9, 0x1.a6056ep-8, -0x1.60035cp-6,
	-0x1.2a7bap-5, 0x1.1e2d6p-2, -0x1.5fd38ep-1, 0x1.058672p0,
}

// Erf32 returns the error function within 1.5 ulp. It keeps the sign of a zero.
func Erf32(x float32) float32 {
	a := min(Abs32(x), ErfMax32)
	if a < 1 {
		return withSignOf(FMA32(polynomial32(float32(a*a), ErfCoeff32), a, a), x)
	}
	return withSignOf(1-erfTail32(a), x)
}

// Erfc32 returns the complementary error function, 1 - erf(x), within 6 ulp.
func Erfc32(x float32) float32 {
	if x < 0 {
		return 2 - erfTail32(min(-x, ErfMax32))
	}
	return Quiet32(erfTail32(min(x, ErfcMax32)))
}

// erfTail32 returns erfc(a) for a from 0 to ErfcMax32.
func erfTail32(a float32) float32 {
	s := 1 / (a + 2)
	ratio := float32(polynomial32(float32((a-2)*s), ErfcCoeff32) * s)
	square := float32(a * a)
	r, t := expReduce32(-square)
	q := expm1Reduced32(r + FMA32(-a, a, square)) // the second term is the rounding error of the square
	high, low := powerFactors32(t)
	return float32(float32(FMA32(ratio, q, ratio)*high) * low)
}
