package kernel

import (
	"math"
	"testing"
)

func TestTheSumOfSquaresIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(31)
		for _, n := range []int{0, 1, 7, 8, 9, 64, 8192, 8193, 3*8192 + 77} {
			for _, x := range [][]float32{src.normal(n), src.harsh(n), src.nasty(n, true)} {
				var l [8]float64
				for i, e := range x {
					l[i%8] += float64(float64(e) * float64(e))
				}
				want := quiet64(((l[0] + l[1]) + (l[2] + l[3])) + ((l[4] + l[5]) + (l[6] + l[7])))
				if got := SumSquares(x); math.Float64bits(got) != math.Float64bits(want) {
					t.Errorf("the squares of %d add up to %v, want %v", n, got, want)
				}
			}
		}
	})
}
