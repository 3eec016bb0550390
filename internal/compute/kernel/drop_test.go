package kernel

import (
	"hash"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

func slowDrop(x []float32, s rng.Stream, threshold uint32, scale float32) []float32 {
	y := make([]float32, len(x))
	for i, v := range x {
		f := scale
		if s.Uint32(uint64(i))>>8 < threshold {
			f = 0
		}
		y[i] = quiet32(v * f)
	}
	return y
}

func TestDroppingGoesByTheWordsOfTheStream(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(22)
		for n := range 140 {
			checkDrop(t, src.harsh(n), src.next())
		}
		checkDrop(t, src.normal(20000), src.next())
	})
}

func checkDrop(t *testing.T, x []float32, seed uint64) {
	t.Helper()
	s := rng.New(seed, rng.Dropout, seed, 2, 3)
	for _, threshold := range []uint32{0, 1 << 22, 1 << 23, 1<<24 - 1} {
		want := slowDrop(x, s, threshold, 1.25)
		expect(t, "Drop", x, want, func(y []float32) { Drop(y, x, s, threshold, 1.25) })
		expect(t, "Drop in place", x, want, func(y []float32) { Drop(y, y, s, threshold, 1.25) })
	}
}

func TestARowIsCombinedWithAllRows(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(24)
		for _, d := range [][2]int{{5, 1}, {4, 7}, {1, 16}, {3, 16}, {9, 33}, {0, 5}, {300, 70}, {2, 9000}} {
			m, n := d[0], d[1]
			x, row := src.harsh(m*n), src.harsh(n)
			sum, product := make([]float32, m*n), make([]float32, m*n)
			for i, v := range x {
				sum[i], product[i] = quiet32(v+row[i%n]), quiet32(v*row[i%n])
			}
			expect(t, "AddBias", x, sum, func(x []float32) { AddBias(x, row) })
			expect(t, "MulRows", x, product, func(x []float32) { MulRows(x, x, row) })
		}
	})
}

func digestDropout(h hash.Hash, src *source) {
	for _, n := range []int{1, 31, 200, 9000} {
		x := src.harsh(n)
		Drop(x, x, rng.New(7, rng.Dropout, 1, uint64(n), 3), 1<<22, 4.0/3)
		MulRows(x, x, src.normal(1))
		put32(h, x)
	}
}
