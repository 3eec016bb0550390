package kernel

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// each runs a test once for every variant that this CPU has.
func each(t *testing.T, f func(t *testing.T)) {
	before := Name()
	defer func() { must(t, Use(before)) }()
	for _, name := range Variants() {
		must(t, Use(name))
		t.Run(name, f)
	}
}

// checks are comparisons whose inputs and expected results are computed once, for all variants.
type checks []func(t *testing.T)

func (all checks) run(t *testing.T) {
	each(t, func(t *testing.T) {
		for _, check := range all {
			check(t)
		}
	})
}

// measure runs a benchmark for every variant that this CPU has. If one call does flops operations, it reports their rate.
func measure(b *testing.B, name string, flops int, f func()) {
	defer func(was string) { must(b, Use(was)) }(Name())
	for _, variant := range Variants() {
		must(b, Use(variant))
		b.Run(name+"/"+variant, func(b *testing.B) {
			for b.Loop() {
				f()
			}
			if flops > 0 {
				b.ReportMetric(float64(flops)*float64(b.N)/b.Elapsed().Seconds()/1e9, "GFLOP/s")
			}
		})
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// source is a small generator of test inputs (xorshift64*).
type source uint64

func (s *source) next() uint64 {
	*s ^= *s >> 12
	*s ^= *s << 25
	*s ^= *s >> 27
	return uint64(*s) * 2685821657736338717
}

// below returns an integer from 0 to n-1.
func (s *source) below(n int) int { return int(s.next() % uint64(n)) }

// normal returns n numbers around 1 with random signs and full mantissas.
func (s *source) normal(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		u := s.next()
		x[i] = math.Float32frombits(uint32(u>>32)&0x807fffff | uint32(124+u%5)<<23)
	}
	return x
}

// nasty returns n numbers among which every trouble occurs: zeros of both signs,
// subnormals, exact small ones that make ties, and, if special, Inf and NaN.
func (s *source) nasty(n int, special bool) []float32 {
	x := make([]float32, n)
	for i := range x {
		u := s.next()
		bits := uint32(u >> 32)
		switch kind := u % 64; {
		case kind < 8:
			bits &= 0x80000000
		case kind < 16:
			bits &= 0x807fffff // subnormal
		case kind < 24:
			bits = bits&0x80000000 | 63<<23 | bits&0x7f<<16 // products are near the smallest normal
		case kind < 40:
			bits = bits&0x80000003 | uint32(100+u>>8%50)<<23 // few bits, far apart
		case kind == 63 && special:
			bits |= 0x7f800000
			if u>>9&1 == 0 {
				bits &= 0xff800000
			}
		default:
			bits = bits&0x807fffff | uint32(110+u>>8%30)<<23
		}
		x[i] = math.Float32frombits(bits)
	}
	return x
}

// twin is the definition of all three products, as slow as it is obvious.
func twin(m, n, k int, a, b func(i, j int) float32, c []float32, accumulate bool) {
	for i := range m {
		for j := range n {
			var s float32
			if accumulate {
				s = c[i*n+j]
			}
			for p := range k {
				s = fmath.FMA32(a(i, p), b(p, j), s)
			}
			c[i*n+j] = quiet32(s)
		}
	}
}

func rowMajor(x []float32, cols int) func(i, j int) float32 {
	return func(i, j int) float32 { return x[i*cols+j] }
}

func transposed(x []float32, cols int) func(i, j int) float32 {
	return func(i, j int) float32 { return x[j*cols+i] }
}

// transposeOf returns the transpose of a matrix, without a kernel.
func transposeOf(x []float32, cols int) []float32 {
	y := make([]float32, len(x))
	for i, v := range x {
		y[i%cols*(len(x)/cols)+i/cols] = v
	}
	return y
}

var products = []struct {
	name string
	run  func(s *Scratch, m, n, k int, a, b, c []float32, accumulate bool)
}{{"NN", GemmNN}, {"NT", gemmNT}, {"TN", GemmTN}}

// gemmNT is GemmNN with b[j,p] for b[p,j].
func gemmNT(s *Scratch, m, n, k int, a, b, c []float32, accumulate bool) {
	checkGemm(m, n, k, a, b, c)
	s.gemm(m, n, k, matrix{a, k, 1}, matrix{b, 1, k}, c, n, accumulate, epilogue{})
}

// productCheck returns a comparison of all three products with their twin. place returns the memory in which they get a matrix.
func productCheck(s *Scratch, m, n, k int, a, b, c []float32, accumulate bool, place func(*testing.T, []float32) ([]float32, func())) func(*testing.T) {
	want := slices.Clone(c)
	twin(m, n, k, rowMajor(a, k), rowMajor(b, n), want, accumulate)
	factors := [][2][]float32{{a, b}, {a, transposeOf(b, n)}, {transposeOf(a, k), b}}
	return func(t *testing.T) {
		if !longtest.Enabled() && Name() == "generic" && m*n*k > 1<<19 {
			return // the portable code takes seconds for these
		}
		for i, g := range products {
			x, _ := place(t, factors[i][0])
			y, _ := place(t, factors[i][1])
			got, untouched := place(t, c)
			g.run(s, m, n, k, x, y, got, accumulate)
			sameBits(t, fmt.Sprintf("%s m=%d n=%d k=%d accumulate=%v", g.name, m, n, k, accumulate), got, want)
			untouched()
		}
	}
}

func TestProductsOfEveryShapeMatchTheirTwin(t *testing.T) {
	src, s := source(1), new(Scratch)
	shapes := [][3]int{{9, 40, 784}, {32, 10, 128}, {200, 10, 32}, {17, 33, 300}, {50, 70, 20}, {1, 1, 1000}, {4, 128, 784}, {1, 300, 600}, {8, 300, 600}, {5, 160, 513}, {81, 9, 70}, {330, 11, 9}, {610, 260, 40}, {610, 16, 270}, {257, 260, 264}, {130, 2100, 33}, {26, 470, 290}, {14, 1030, 66}, {64, 64, 66}, {67, 65, 64}, {71, 66, 273}, {13, 256, 259}}
	for m := range 7 { // low and wide tiles of each height, alone and in a column that packs b
		shapes = append(shapes, [3]int{m, 130, 19}, [3]int{25 + m, 128, 70}, [3]int{25 + m, 256 + 9*m, 35})
	}
	for range 150 {
		shapes = append(shapes, [3]int{src.below(41), src.below(70), src.below(41)})
	}
	var all checks
	for i, d := range shapes {
		m, n, k := d[0], d[1], d[2]
		kind := []func(int) []float32{src.normal, src.harsh, func(n int) []float32 { return src.nasty(n, false) }}[i%3]
		if m*n*k > 1<<20 {
			if testing.Short() {
				continue // an emulator takes most of a minute for these
			}
			kind = src.normal // subnormal products are slow, and so long a chain of harsh numbers is NaN
		}
		all = append(all, productCheck(s, m, n, k, kind(m*k), kind(k*n), kind(m*n), i%2 == 0, fenced))
	}
	all.run(t)
}

func TestAProductEndsWithBiasAndReLU(t *testing.T) {
	src, s := source(16), new(Scratch)
	var all checks
	for i := range 36 {
		m, n, k := src.below(40), 1+src.below(70), src.below(600)
		kind := []func(int) []float32{src.harsh, src.normal}[i%2]
		a, b, bias, old, relu := kind(m*k), kind(k*n), kind(n), src.normal(m*n), i%4 < 2
		if i%3 == 0 {
			bias = nil
		}
		want := make([]float32, m*n)
		twin(m, n, k, rowMajor(a, k), rowMajor(b, n), want, false)
		epilogue{bias, relu}.apply(want, n)
		all = append(all, func(t *testing.T) {
			expect(t, "Affine", old, want, func(c []float32) { Affine(s, m, n, k, a, b, bias, c, relu) })
		})
	}
	all.run(t)
}

func TestPartsOfMatricesAreMultiplied(t *testing.T) {
	src, s := source(17), new(Scratch)
	var all checks
	for i := range 80 {
		m, n, k := src.below(50), 1+src.below(50), src.below(300)
		transA, transB, accumulate := i&1 != 0, i&2 != 0, i&4 != 0
		lda, ldb, ldc, viewA, viewB := k+src.below(9), n+src.below(9), n+src.below(9), rowMajor, rowMajor
		if transA {
			lda, viewA = m+src.below(9), transposed
		}
		if transB {
			ldb, viewB = k+src.below(9), transposed
		}
		a, b, old := src.normal((m+k)*lda), src.normal((k+n)*ldb), src.normal(m*ldc+n)
		want, at := slices.Clone(old), viewA(a, lda)
		for row := range m {
			twin(1, n, k, func(_, p int) float32 { return at(row, p) }, viewB(b, ldb), want[row*ldc:], accumulate)
		}
		all = append(all, func(t *testing.T) {
			expect(t, "Gemm", old, want, func(c []float32) { Gemm(s, transA, transB, m, n, k, a, lda, b, ldb, c, ldc, accumulate) })
		})
	}
	all.run(t)
}
