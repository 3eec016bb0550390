package fmath

import (
	"flag"
	"math"
	"testing"
)

var stride = flag.Uint64("stride", 40009, "measure the errors of float32 functions at every `n`th number")

// special32 are the numbers at which definitions tend to go wrong.
func special32() []float32 {
	numbers := []float32{
		0, 0x1p-149, 0x1.fffffcp-127, 0x1p-126, 0x1p-24, 0x1.fffffep-2, 0.5, 0x1.fffffep-1, 1, 1.5, 2, 2.5, 3, 4, 10,
		10.05, 27, 87, 88.72, 88.73, 103.9, 104, 0x1p23 + 1, 0x1p24, 0x1p31, 0x1p32, math.MaxFloat32,
		float32(math.Inf(1)), math.Float32frombits(0x7f800001), math.Float32frombits(0x7fffffff),
	}
	for _, x := range numbers {
		numbers = append(numbers, math.Float32frombits(math.Float32bits(x)^signBit32))
	}
	return numbers
}

// ulps32 returns the distance from the truth in units of its last place in float32. It is infinite for a wrong sign and
// for a NaN that is wrong or not canonical. An infinity counts as 2^128.
func ulps32(got float32, truth float64) float64 {
	switch {
	case truth != truth && math.Float32bits(got) == nanBits32:
		return 0
	case truth != truth || got != got || math.Signbit(float64(got)) != math.Signbit(truth):
		return math.Inf(1)
	}
	size := min(math.Abs(truth), 0x1p128)
	_, exponent := math.Frexp(max(size, 0x1p-126))
	return math.Ldexp(math.Abs(min(math.Abs(float64(got)), 0x1p128)-size), 24-min(exponent, 128))
}

func TestFloat32FunctionsAreWithinTheStatedBounds(t *testing.T) {
	for _, f := range []struct {
		name  string
		limit float64
		f     func(float32) float32
		truth func(float64) float64
	}{
		{"Exp32", 1.1, Exp32, math.Exp},
		{"Expm1F32", 1.7, Expm1F32, math.Expm1},
		{"Log32", 1, Log32, math.Log},
		{"Log1p32", 1.5, Log1p32, math.Log1p},
		{"Tanh32", 2, Tanh32, math.Tanh},
		{"Logistic32", 2.5, Logistic32, func(x float64) float64 { return 1 / (1 + math.Exp(-x)) }},
		{"Erf32", 1.5, Erf32, math.Erf},
		{"Erfc32", 6, Erfc32, math.Erfc},
		{"Sin32", 0.501, Sin32, math.Sin},
		{"Cos32", 0.501, Cos32, math.Cos},
		{"Tan32", 0.501, Tan32, math.Tan},
		{"Cbrt32", 0.501, Cbrt32, math.Cbrt},
		{"Sqrt32", 0.5, Sqrt32, math.Sqrt},
		{"Rsqrt32", 1.5, Rsqrt32, func(x float64) float64 { return 1 / math.Sqrt(x) }},
		{"Abs32", 0, Abs32, math.Abs},
		{"Floor32", 0, Floor32, math.Floor},
		{"Ceil32", 0, Ceil32, math.Ceil},
		{"RoundEven32", 0, RoundEven32, math.RoundToEven},
		{"RoundAway32", 0, RoundAway32, math.Round},
	} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			var worst float64
			var at float32
			measure := func(x float32) {
				if e := ulps32(f.f(x), f.truth(float64(x))); e > worst {
					worst, at = e, x
				}
			}
			for _, x := range special32() {
				measure(x)
			}
			for u := uint64(0); u < 1<<32; u += *stride {
				measure(math.Float32frombits(uint32(u)))
			}
			t.Logf("largest error %.3f ulp", worst)
			if worst > f.limit {
				t.Errorf("largest error %v ulp, at %v, want at most %v", worst, at, f.limit)
			}
		})
	}
}

func TestFloat32FunctionsOfTwoNumbersAreWithinTheStatedBounds(t *testing.T) {
	const seed = 3
	t.Logf("seed %d", seed)
	src := source(seed)
	var pairs [][2]float32
	for _, x := range special32() {
		for _, y := range special32() {
			pairs = append(pairs, [2]float32{x, y})
		}
	}
	for range 20000 {
		x := math.Exp(math.Ldexp(src.between(-100, 88), -int(src.between(0, 25))))
		pairs = append(pairs,
			[2]float32{float32(x), float32(src.between(-105, 90) / math.Log(x))},
			[2]float32{float32(src.between(-4, 4)), float32(math.Floor(src.between(-40, 40)))})
	}
	for _, f := range []struct {
		name  string
		limit float64
		f     func(x, y float32) float32
		truth func(x, y float64) float64
	}{
		{"Pow32", 0.51, Pow32, math.Pow},
		{"Atan2F32", 0.501, Atan2F32, math.Atan2},
		{"Remainder32", 0, Remainder32, math.Mod},
		{"Minimum32", 0, Minimum32, func(x, y float64) float64 { return math.Min(x, y) + unlessNumbers(x, y) }},
		{"Maximum32", 0, Maximum32, func(x, y float64) float64 { return math.Max(x, y) + unlessNumbers(x, y) }},
	} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			for _, p := range pairs {
				got, truth := f.f(p[0], p[1]), f.truth(float64(p[0]), float64(p[1]))
				if e := ulps32(got, truth); e > f.limit {
					t.Fatalf("at %v the result is %v, which is %v ulp from %v", p, got, e, truth)
				}
			}
		})
	}
}

// unlessNumbers returns NaN if x or y is NaN, and otherwise -0, which changes no sum. In math.Min and math.Max, an
// infinity wins over NaN.
func unlessNumbers(x, y float64) float64 {
	if x != x || y != y {
		return math.NaN()
	}
	return math.Copysign(0, -1)
}

func TestConversionsToIntegersSaturate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		x        float64
		signed   int32
		unsigned uint32
	}{
		{math.NaN(), 0, 0},
		{math.Inf(-1), math.MinInt32, 0},
		{-0x1p31, math.MinInt32, 0},
		{-1.9, -1, 0},
		{1.9, 1, 1},
		{0x1p31 - 128, 1<<31 - 128, 1<<31 - 128},
		{0x1p31, math.MaxInt32, 1 << 31},
		{0x1p32 - 256, math.MaxInt32, 1<<32 - 256},
		{0x1p32, math.MaxInt32, math.MaxUint32},
		{math.Inf(1), math.MaxInt32, math.MaxUint32},
	} {
		signed, unsigned := ToInt32(float32(c.x)), ToUint32(float32(c.x))
		if signed != c.signed || unsigned != c.unsigned {
			t.Errorf("%v becomes %d and %d, want %d and %d", c.x, signed, unsigned, c.signed, c.unsigned)
		}
	}
}

// The polynomial of expm1Reduced32 alone, in float64: its coefficients are those of least
// error, so that another digit wrong in one of them shows.
func TestTheCoefficientsOfExp32AreTheBest(t *testing.T) {
	worst := 0.0
	for r := -math.Ln2 / 2; r <= math.Ln2/2; r += 0x1p-16 {
		p := 0.0
		for _, c := range ExpCoeff32 {
			p = p*r + float64(c)
		}
		truth := math.Expm1(r)
		if r != 0 {
			worst = max(worst, math.Abs((p*r*r+r-truth)/truth))
		}
	}
	if got := math.Log2(worst); !(got < -25.97) {
		t.Errorf("the relative error of q is 2^%.3f, want below 2^-25.97", got)
	}
}
