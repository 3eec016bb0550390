package kernel

import (
	"math"
	"testing"
)

// onGrid returns n numbers below 1, with multiples of unit and halves between them, of both signs and all sizes.
func (s *source) onGrid(n int, unit float32) []float32 {
	x := make([]float32, n)
	for i := range x {
		u := s.next()
		x[i] = math.Float32frombits(uint32(u>>32)&0x807fffff | uint32(127-1-u%70)<<23)
		switch u >> 8 % 8 {
		case 0:
			x[i] = unit * float32(int32(u>>40)%64) / 2
		case 1:
			x[i] = math.Float32frombits(uint32(u>>32) & 0x80000000)
		case 2:
			x[i] = math.Float32frombits(uint32(u>>32)&0x80000000 | 0x3f7fffff) // the largest below 1
		}
	}
	return x
}

func TestRegridIsRoundNewAndNarrow(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(15)
		for _, n := range append(lengths(), 20000) {
			for _, scale := range []float64{0x1p53, 0x1p52, 0x1p40, 0x1p3} {
				for _, size := range []float32{1, 0x1p-60, 0x1p60} {
					unit, factor := float64(size)/scale, 1/float64(uint64(1)<<(src.next()%12))
					first, second := src.onGrid(n, float32(1/scale)), src.onGrid(n, float32(1/scale))
					for i := range first {
						first[i], second[i] = first[i]*size, second[i]*size
					}
					testRegrid(t, first, second, unit, factor)
				}
			}
		}
	})
}

func testRegrid(t *testing.T, first, second []float32, unit, factor float64) {
	t.Helper()
	n := len(first)
	acc, want := make([]float64, n), make([]float32, n)
	ints, field := RoundNew(acc, first, 1/unit)
	Narrow(want, acc, unit*factor)
	got, check := fenced(t, first)
	if i, f := Regrid(got, got, unit, factor); i != ints || f != field {
		t.Fatalf("Regrid to %g counts %x and has seen %d, want %x and %d", unit, i, f, ints, field)
	}
	sameBits(t, "Regrid", got, want)
	check()

	Regrid(got, first, unit, 1)
	ints, field = RoundAdd(acc, second, 1/unit)
	Narrow(want, acc, unit*factor)
	if i, f := RegridAdd(got, second, unit, factor); i != ints || f != field {
		t.Fatalf("RegridAdd to %g counts %x and has seen %d, want %x and %d", unit, i, f, ints, field)
	}
	sameBits(t, "RegridAdd", got, want)
	check()
}

func TestRegridSeesWhatIsNotFinite(t *testing.T) {
	each(t, func(t *testing.T) {
		for _, x := range []float64{math.NaN(), math.Inf(1), math.Inf(-1)} {
			g := make([]float32, 33)
			g[17] = float32(x)
			if _, field := Regrid(make([]float32, len(g)), g, 0x1p-50, 1); field != 255 {
				t.Errorf("Regrid has seen the exponent field %d in %v, want 255", field, x)
			}
		}
	})
}

func TestRegridKnowsItsLimits(t *testing.T) {
	for _, c := range []struct {
		unit, factor float64
		want         bool
	}{
		{0x1p-126, 1, true}, {0x1p-126, 0.5, false}, {0x1p-100, 0x1p-26, true}, {0x1p67, 1, true}, {0x1p68, 1, false},
		{3, 1, false}, {1, 0.3, false}, {0, 1, false}, {1, 0, false}, {0x1p67, 0x1p-127, false},
		{1, 2, true}, {0x1p-126, 0x1p126, true}, {1, 0x1p127, false}, {0x1p67, 2, false},
	} {
		if got := CanRegrid(c.unit, c.factor); got != c.want {
			t.Errorf("CanRegrid(%g, %g) is %v, want %v", c.unit, c.factor, got, c.want)
		}
	}
}

// BenchmarkRegrid compares the two ways to round the gradient of a dense layer and scale it.
func BenchmarkRegrid(b *testing.B) {
	const n, unit = 784 * 128, 0x1p-50
	src := source(16)
	g, dst, acc := src.normal(n), make([]float32, n), make([]float64, n)
	b.Run("totals", func(b *testing.B) {
		for b.Loop() {
			RoundNew(acc, g, 1/unit)
			Narrow(dst, acc, unit/32)
		}
	})
	b.Run("direct", func(b *testing.B) {
		for b.Loop() {
			Regrid(dst, g, unit, 1.0/32)
		}
	})
}
