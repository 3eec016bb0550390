package kernel

import (
	"hash"
	"testing"
)

// columns is a matrix of float32 and what normalizations have of its columns.
type columns struct {
	n     int
	x, dy []float32
	of    [5][]float64
}

func someColumns(src *source, kind func(n int) []float32, m, n int) columns {
	c := columns{n: n, x: kind(m * n), dy: kind(m * n)}
	for i := range c.of {
		c.of[i] = make([]float64, n)
		for j, v := range src.normal(n) {
			c.of[i][j] = float64(v) * 1.0000001
		}
	}
	return c
}

// run calls all functions once and returns their results.
func (c columns) run() (sums [][]float64, y, dx []float32) {
	zeros := func() []float64 { return make([]float64, c.n) }
	sums = [][]float64{zeros(), zeros(), zeros(), zeros()}
	y, dx = make([]float32, len(c.x)), make([]float32, len(c.x))
	NormSums(new(Scratch), sums[0], sums[1], c.x, c.of[0])
	NormApply(y, c.x, c.of[0], c.of[1], c.of[2])
	NormGradSums(new(Scratch), sums[2], sums[3], c.dy, c.x, c.of[0])
	NormGrad(dx, c.dy, c.x, c.of[0], c.of[1], c.of[2], c.of[3])
	return sums, y, dx
}

// slow is run by the loops of the doc comments.
func (c columns) slow() (sums [][]float64, y, dx []float32) {
	sums = make([][]float64, 4)
	for k := range sums {
		sums[k] = make([]float64, c.n)
	}
	for i, v := range c.x {
		j := i % c.n
		d, g := float64(v)-c.of[0][j], float64(c.dy[i])
		sums[0][j] += d
		sums[1][j] += float64(d * d)
		sums[2][j] += g
		sums[3][j] += float64(g * d)
		y = append(y, quiet32(float32(float64(d*c.of[1][j])+c.of[2][j])))
		dx = append(dx, quiet32(float32(float64(c.of[1][j]*g)+float64(c.of[2][j]*d)+c.of[3][j])))
	}
	quietAll(sums...)
	return sums, y, dx
}

func TestNormalizationsMatchTheirLoops(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(21)
		for n := 1; n <= 70; n++ {
			checkColumns(t, someColumns(&src, src.harsh, n%4, n))
			checkColumns(t, someColumns(&src, src.normal, 5, n))
		}
		for _, d := range [][2]int{{700, 33}, {3, 8192}, {2, 20000}, {10000, 1}} {
			checkColumns(t, someColumns(&src, src.normal, d[0], d[1]))
		}
	})
}

func TestANormalizationEndsWithAnActivation(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(22)
		for i, end := range []struct {
			limits Limits
			apply  func(dst, x []float32)
		}{{ReLULimit, ReLU}, {ReLU6Limit, ReLU6}, {ReLULimit, ReLU}, {ReLU6Limit, ReLU6}} {
			kind := src.normal
			if i > 1 {
				kind = src.harsh
			}
			c := someColumns(&src, kind, 30, 37)
			want, got := make([]float32, len(c.x)), make([]float32, len(c.x))
			NormApply(want, c.x, c.of[0], c.of[1], c.of[2])
			end.apply(want, want)
			NormLimit(got, c.x, c.of[0], c.of[1], c.of[2], end.limits)
			sameBits(t, "NormLimit", got, want)
		}
	})
}

func checkColumns(t *testing.T, c columns) {
	t.Helper()
	sums, y, dx := c.run()
	wantSums, wantY, wantDx := c.slow()
	for k, want := range wantSums {
		sameBits(t, "sums", sums[k], want)
	}
	sameBits(t, "y", y, wantY)
	sameBits(t, "dx", dx, wantDx)
	NormApply(c.x, c.x, c.of[0], c.of[1], c.of[2])
	sameBits(t, "y in place", c.x, wantY)
}

func digestColumns(h hash.Hash, src *source) {
	for _, kind := range []func(n int) []float32{src.normal, src.harsh} {
		for _, d := range [][2]int{{30, 1}, {7, 20}, {200, 64}} {
			sums, y, dx := someColumns(src, kind, d[0], d[1]).run()
			for _, s := range sums {
				put64(h, s)
			}
			put32(h, append(y, dx...))
		}
	}
}
