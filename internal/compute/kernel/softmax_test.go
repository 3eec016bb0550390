package kernel

import (
	"math"
	"slices"
	"testing"
)

func TestSoftmaxIsItsStepsForEachRow(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(37)
		for _, shape := range [][2]int{{1, 1}, {450, 10}, {5, 1000}, {2, 8200}} {
			rows, width := shape[0], shape[1]
			x := src.normal(rows * width)
			y, top, sum := slices.Clone(x), make([]float32, rows), make([]float32, rows)
			Softmax(y, y, top, sum)
			for i := range rows {
				want := x[i*width:][:width]
				most := Max(want)
				for j := range want {
					want[j] -= most
				}
				Exp(want, want)
				all := Sum(want)
				if top[i] != most || sum[i] != all {
					t.Fatalf("row %d of %v has the maximum %g and the sum %g, want %g and %g", i, shape, top[i], sum[i], most, all)
				}
				for j, e := range want {
					if got := y[i*width+j]; math.Float32bits(got) != math.Float32bits(e/all) {
						t.Fatalf("element %d of row %d of %v is %g, want %g", j, i, shape, got, e/all)
					}
				}
			}
		}
	})
}
