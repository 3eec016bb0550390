package packing

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// quantizedNormal returns n quantized numbers, whose size changes now and then.
func quantizedNormal(r *rand.Rand, n int) []float32 {
	v, size := make([]float32, n), 1.0
	for i := range v {
		if i%1000 == 0 {
			size = math.Ldexp(1+r.Float64(), r.IntN(40)-30)
		}
		v[i] = float32(r.NormFloat64() * size)
	}
	kernel.Quantize(v, 0, 4, rng.New(r.Uint64(), rng.Quantize, 0, 0, 0))
	return v
}

func lengthened(v []float32, factor float64) []float64 {
	wide := make([]float64, len(v))
	for i, x := range v {
		wide[i] = float64(x) * factor
	}
	return wide
}

func sameBits[T float32 | float64](a, b []T) bool {
	return slices.EqualFunc(a, b, func(x, y T) bool { return math.Float64bits(float64(x)) == math.Float64bits(float64(y)) })
}

func TestCodedVectorsKeepEveryBit(t *testing.T) {
	var c Coder
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 0))
		v := quantizedNormal(r, 10000+r.IntN(200))
		clear(v[640:1000])
		for _, odd := range []float64{math.NaN(), math.Inf(1), math.Copysign(0, -1), 1e-44, 0.1, -127, 128} {
			v[r.IntN(len(v))] = float32(odd)
		}
		short, ok := c.AppendFloats([]byte{9}, v)
		got := slices.Repeat([]float32{5}, len(v))
		if !ok || short[0] != 9 || DecodeFloats(got, short[1:]) != nil || !sameBits(got, v) {
			t.Fatalf("seed %d: results are not restored (coded: %v)", seed, ok)
		}
		wide := lengthened(v, 0x1p40)
		long, ok := c.AppendInts(nil, wide)
		decoded := slices.Repeat([]float64{5}, len(v))
		if !ok || DecodeInts(decoded, long) != nil || !sameBits(decoded, wide) {
			t.Fatalf("seed %d: sums are not restored (coded: %v)", seed, ok)
		}
		sum, want := slices.Repeat([]float64{3}, len(v)), slices.Repeat([]float64{3}, len(v))
		if AddInts(sum, long) != nil || AddInts(want, AppendInts(nil, wide)) != nil || !sameBits(sum, want) {
			t.Fatalf("seed %d: the sum differs from that of the plain format", seed)
		}
	}
}

func TestQuantizedVectorsTakeAboutThreeBitsAnElement(t *testing.T) {
	v := quantizedNormal(rand.New(rand.NewPCG(1, 0)), 32768)
	coded, ok := new(Coder).AppendFloats(nil, v)
	if bits := 8 * float64(len(coded)) / float64(len(v)); !ok || bits > 3.4 {
		t.Errorf("%.2f bits an element (coded: %v)", bits, ok)
	}
	if bits := 8 * float64(len(AppendFloats(nil, v))) / float64(len(v)); bits > 5.4 {
		t.Errorf("%.2f bits an element in the plain format", bits)
	}
}

func TestOtherVectorsAreNotCoded(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 0))
	exact := make([]float64, 5000)
	for i := range exact {
		exact[i] = float64(r.Int64N(1 << 40))
	}
	for _, v := range [][]float64{nil, {1}, make([]float64, 5000), exact} {
		if b, ok := new(Coder).AppendInts([]byte{9}, v); ok || len(b) != 1 {
			t.Errorf("%d elements are coded in %d bytes: %v", len(v), len(b)-1, ok)
		}
	}
}

func TestCorruptCodedVectorsAreRejectedOrStayInBounds(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 0))
	v := quantizedNormal(r, 3000)
	v[100] = 0.1
	coded, ok := new(Coder).AppendFloats(nil, v)
	if !ok {
		t.Fatal("the vector is not coded")
	}
	for n := range coded {
		if DecodeFloats(v, coded[:n]) == nil {
			t.Fatalf("%d of %d bytes are accepted", n, len(coded))
		}
		changed := slices.Clone(coded)
		changed[n] ^= byte(1 + r.IntN(255))
		_ = DecodeFloats(v, changed) // other numbers are no error, but it must not panic
	}
	if DecodeFloats(v[:2999], coded) == nil || DecodeFloats(make([]float32, 3001), coded) == nil || DecodeFloats(v, append(coded, 1)) == nil {
		t.Error("another length is accepted")
	}
}

func BenchmarkCoded(b *testing.B) {
	v := lengthened(quantizedNormal(rand.New(rand.NewPCG(1, 0)), 32768), 0x1p40)
	var c Coder
	coded, _ := c.AppendInts(nil, v)
	b.Run("AppendInts", func(b *testing.B) {
		b.SetBytes(int64(8 * len(v)))
		for b.Loop() {
			c.AppendInts(coded[:0], v)
		}
		b.ReportMetric(float64(len(coded))/float64(len(v)), "bytes/element")
	})
	b.Run("AddInts", func(b *testing.B) {
		b.SetBytes(int64(8 * len(v)))
		acc := make([]float64, len(v))
		for b.Loop() {
			if err := AddInts(acc, coded); err != nil {
				b.Fatal(err)
			}
		}
	})
}
