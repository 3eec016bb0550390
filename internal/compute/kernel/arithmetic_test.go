package kernel

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// edges returns the numbers at which element-wise functions change their course, their neighbours and their negatives.
func edges() (all []float32) {
	for _, x := range []float32{
		0x1p-149, 0x1p-126, 0x1p-24, 0.5, math.Sqrt2 / 2, 1, 1.5, 2, 2.5, 3, 4, 10, 10.125, 20, 87.5, 88.72284, 89,
		103.97208, 104, 0x1p23, 0x1p24, 0x1p31, 0x1p32, float32(math.Inf(1)),
	} {
		u := math.Float32bits(x)
		for _, near := range []uint32{u - 1, u, u + 1} {
			all = append(all, math.Float32frombits(near), math.Float32frombits(near|1<<31))
		}
	}
	return all
}

// operandPairs returns pairs of vectors: of many lengths, and with all pairs of edges.
func operandPairs(t *testing.T) (pairs [][2][]float32) {
	const seed = 41
	t.Logf("seed %d", seed)
	src := source(seed)
	for i, n := range lengths() {
		kind := []func(int) []float32{src.everyKind, src.normal, src.harsh}[i%3]
		pairs = append(pairs, [2][]float32{kind(n), kind(n)})
	}
	var x, y []float32
	for _, e := range edges() {
		x, y = append(x, edges()...), append(y, slices.Repeat([]float32{e}, len(edges()))...)
	}
	return append(pairs, [2][]float32{x, y})
}

// elementwise is an exported function, and what it makes of one element. Functions of one vector ignore y.
type elementwise[T Word] struct {
	name   string
	vector func(dst, x, y []T)
	scalar func(x, y T) T
}

func ofOne[T Word](name string, vector func(dst, x []T), scalar func(x T) T) elementwise[T] {
	return elementwise[T]{name, func(dst, x, _ []T) { vector(dst, x) }, func(x, _ T) T { return scalar(x) }}
}

// withScalar returns a function for each of some scalars.
func withScalar[T Word](
	name string, vector func(dst, x []T, s T), scalar func(x, s T) T, some []T,
) (all []elementwise[T]) {
	for _, s := range some {
		all = append(all, ofOne(fmt.Sprint(name, "-", s),
			func(dst, x []T) { vector(dst, x, s) },
			func(x T) T { return scalar(x, s) }))
	}
	return all
}

// check compares f with its loop in every variant, apart and in the place of each operand. It sees T in the bits of
// pairs.
func (f elementwise[T]) check(t *testing.T, pairs [][2][]float32) {
	var all checks
	for _, p := range pairs {
		x, y, want := wordsAs[T](p[0]), wordsAs[T](p[1]), make([]float32, len(p[0]))
		for i := range want {
			wordsAs[T](want)[i] = f.scalar(x[i], y[i])
		}
		all = append(all, func(t *testing.T) {
			expect(t, "apart", make([]float32, len(x)), want, func(dst []float32) { f.vector(wordsAs[T](dst), x, y) })
			expect(t, "in x", p[0], want, func(dst []float32) { f.vector(wordsAs[T](dst), wordsAs[T](dst), y) })
			expect(t, "in y", p[1], want, func(dst []float32) { f.vector(wordsAs[T](dst), x, wordsAs[T](dst)) })
		})
	}
	t.Run(f.name, all.run)
}

// floatFunctions returns the functions of arithmetic.go and math32.go, those with a scalar for each of some.
func floatFunctions(some ...float32) []elementwise[float32] {
	sum := func(x, y float32) float32 { return quiet32(x + y) }
	difference := func(x, y float32) float32 { return quiet32(x - y) }
	product := func(x, y float32) float32 { return quiet32(x * y) }
	quotient := func(x, y float32) float32 { return quiet32(x / y) }
	return slices.Concat([]elementwise[float32]{
		ofOne("Negate", Negate, func(x float32) float32 { return quiet32(-x) }),
		ofOne("Abs", Abs, fmath.Abs32),
		ofOne("Sqrt", Sqrt, fmath.Sqrt32),
		ofOne("Rsqrt", Rsqrt, fmath.Rsqrt32),
		ofOne("Floor", Floor, fmath.Floor32),
		ofOne("Ceil", Ceil, fmath.Ceil32),
		ofOne("RoundEven", RoundEven, fmath.RoundEven32),
		ofOne("Exp32", Exp32, fmath.Exp32),
		ofOne("Expm1F32", Expm1F32, fmath.Expm1F32),
		ofOne("Log32", Log32, fmath.Log32),
		ofOne("Log1p32", Log1p32, fmath.Log1p32),
		ofOne("Logistic32", Logistic32, fmath.Logistic32),
		ofOne("Tanh32", Tanh32, fmath.Tanh32),
		ofOne("Erf32", Erf32, fmath.Erf32),
		ofOne("Erfc32", Erfc32, fmath.Erfc32),
		{"Add", Add, sum},
		{"Subtract", Subtract, difference},
		{"Multiply", Multiply, product},
		{"Divide", Divide, quotient},
		{"Least", Least, fmath.Minimum32},
		{"Greatest", Greatest, fmath.Maximum32},
		{"Pow32", Pow32, fmath.Pow32},
	},
		withScalar("AddScalar", AddScalar, sum, some),
		withScalar("Scale", Scale, product, some),
		withScalar("SubtractFrom", SubtractFrom, func(x, s float32) float32 { return difference(s, x) }, some),
		withScalar("DivideBy", DivideBy, quotient, some),
		withScalar("DivideInto", DivideInto, func(x, s float32) float32 { return quotient(s, x) }, some),
		withScalar("AtMost", AtMost, fmath.Minimum32, some),
		withScalar("AtLeast", AtLeast, fmath.Maximum32, some),
	)
}

func TestFloatFunctionsHaveTheBitsOfTheirScalars(t *testing.T) {
	pairs := operandPairs(t)
	for _, f := range floatFunctions(0, math.Float32frombits(1<<31), -1.5, float32(math.NaN())) {
		f.check(t, pairs)
	}
}

func TestElementwiseFunctionsAndRowsAllocateNothing(t *testing.T) {
	src, n := source(52), 9*17
	dst, x := make([]float32, n), src.normal(n)
	to, from := wordsAs[uint32](dst), wordsAs[uint32](x)
	all := slices.Concat(boolFunctions(dst, make([]byte, n), x, x), rowFunctions(dst, x, 9))
	var s Scratch
	all = append(all, namedCall{"Chain", func() {
		links := s.Links(2)
		links[0] = Link{Op: LinkLoad, IsScalar: true, X: memoryOf(x)}
		links[1] = Link{Op: LinkStore, X: memoryOf(dst)}
		Chain(links, n, Cycle{})
	}})
	all = append(all, namedCall{"RandomWords", func() { RandomWords(to, rng.OfKey(1, 2), 3, 4, 5) }})
	for _, f := range floatFunctions(3) {
		all = append(all, namedCall{f.name, func() { f.vector(dst, x, x) }})
	}
	for _, f := range wordFunctions(3) {
		all = append(all, namedCall{f.name, func() { f.vector(to, from, from) }})
	}
	each(t, func(t *testing.T) {
		for _, f := range all {
			if got := testing.AllocsPerRun(3, f.call); got > 0 {
				t.Errorf("%s allocates %v times", f.name, got)
			}
		}
	})
}

// benchLength is the length of the vectors in benchmarks of element-wise functions, which fit the L1 cache.
const benchLength = 2048

// BenchmarkElementwise counts one operation for each element.
func BenchmarkElementwise(b *testing.B) {
	src := source(42)
	dst, x, y := make([]float32, benchLength), src.normal(benchLength), src.normal(benchLength)
	for _, f := range floatFunctions(3) {
		measure(b, f.name, benchLength, func() { f.vector(dst, x, y) })
	}
	to, u, v := wordsAs[uint32](dst), wordsAs[uint32](x), wordsAs[uint32](y)
	for _, f := range wordFunctions(3) {
		measure(b, f.name, benchLength, func() { f.vector(to, u, v) })
	}
}
