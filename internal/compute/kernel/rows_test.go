package kernel

import (
	"hash"
	"slices"
	"testing"
)

// rowRound calls all functions of a row once and returns their results.
func rowRound(x, dy []float32, of [4][]float64) (sums [4]float64, y, dx []float32) {
	const mean, inv = 0.3, 1.7
	y, dx = make([]float32, len(x)), make([]float32, len(x))
	sums[0], sums[1] = RowSums(x, mean)
	RowApply(y, x, of[0], of[1], mean, inv)
	sums[2], sums[3] = RowGradSums(of[2], of[3], dy, x, of[0], mean, inv)
	RowGrad(dx, dy, x, of[0], mean, inv, sums[2]/10, -0.6)
	return sums, y, dx
}

// slowRound is rowRound by the loops of the doc comments.
func slowRound(x, dy []float32, of [4][]float64) (sums [4]float64, y, dx []float32) {
	const mean, inv = 0.3, 1.7
	for lo := 0; lo < len(x); lo += 8192 {
		var l [4][16]float64
		for i, v := range x[lo:min(lo+8192, len(x))] {
			j := lo + i
			d := float64(v) - mean
			l[0][i%16] += d
			l[1][i%16] += float64(d * d)
			d = float64(d * inv)
			y = append(y, quiet32(float32(float64(d*of[0][j])+of[1][j])))
			g := float64(dy[j])
			of[2][j] += g
			of[3][j] += float64(g * d)
			g = float64(g * of[0][j])
			l[2][i%16] += g
			l[3][i%16] += float64(g * d)
		}
		for k := range l {
			for h := 8; h > 0; h /= 2 {
				for j := range h {
					l[k][j] += l[k][j+h]
				}
			}
			sums[k] += l[k][0]
		}
	}
	for k := range sums {
		sums[k] = quiet64(sums[k])
	}
	p, q := sums[2]/10, -0.6
	for j, v := range x {
		d := float64((float64(v) - mean) * inv)
		g := (float64(float64(dy[j])*of[0][j]) - p) - float64(d*q)
		dx = append(dx, quiet32(float32(float64(inv*g))))
	}
	return sums, y, dx
}

func someRows(src *source, n int) (of [4][]float64) {
	for k := range of {
		for _, v := range src.normal(n) {
			of[k] = append(of[k], float64(v)*1.0000001)
		}
	}
	return of
}

func TestRowsMatchTheirLoops(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(24)
		for n := range 71 {
			for _, kind := range []func(n int) []float32{src.normal, src.harsh} {
				checkRound(t, kind(n), kind(n), someRows(&src, n))
			}
		}
		checkRound(t, src.normal(20001), src.normal(20001), someRows(&src, 20001))
	})
}

func checkRound(t *testing.T, x, dy []float32, of [4][]float64) {
	t.Helper()
	slow := of
	for k := 2; k < 4; k++ {
		slow[k] = append([]float64(nil), of[k]...)
	}
	wantSums, wantY, wantDx := slowRound(x, dy, slow)
	sums, y, dx := rowRound(x, dy, of)
	sameBits(t, "sums", sums[:], wantSums[:])
	sameBits(t, "y", y, wantY)
	sameBits(t, "dx", dx, wantDx)
	quietAll(of[2], of[3], slow[2], slow[3])
	sameBits(t, "plain", of[2], slow[2])
	sameBits(t, "along", of[3], slow[3])
}

func TestColumnsOfRowsHaveTheSumsOfTheRows(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(25)
		for _, size := range [][2]int{{1, 1}, {3, 7}, {5, 16}, {131, 45}, {9, 70}, {2, 9000}} {
			m, n := size[0], size[1]
			x, dy, ofRow, want := src.normal(m*n), src.harsh(m*n), someRows(&src, m), someRows(&src, n)
			plain, along := slices.Clone(want[0]), slices.Clone(want[1])
			for i := range m {
				RowGradSums(want[0], want[1], dy[i*n:][:n], x[i*n:][:n], want[2], ofRow[0][i], ofRow[1][i])
			}
			RowGradColumns(sharing(3), plain, along, dy, x, ofRow[0], ofRow[1])
			quietAll(plain, along, want[0], want[1])
			sameBits(t, "plain", plain, want[0])
			sameBits(t, "along", along, want[1])
		}
	})
}

func digestRows(h hash.Hash, src *source) {
	for _, n := range []int{1, 16, 77, 9000} {
		of := someRows(src, n)
		sums, y, dx := rowRound(src.harsh(n), src.normal(n), of)
		put64(h, sums[:])
		quietAll(of[2], of[3])
		put64(h, append(of[2], of[3]...))
		put32(h, append(y, dx...))
	}
}
