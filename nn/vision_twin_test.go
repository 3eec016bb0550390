package nn

import (
	"cmp"
	"math"
	"slices"

	"pgregory.net/rapid"
)

// patchPositions is a [PatchPositionEmbedding], interpolated in both axes at once.
func (tw *batchTwin) patchPositions(l *PatchPositionEmbedding, x [][]float64, shape []int) ([][]float64, []int) {
	h, w, d := shape[0], shape[1], shape[2]
	grid := cmp.Or(l.GridSize, Pair{h, w})
	token, table := tw.cut(d), tw.cut((1+grid[0]*grid[1])*d)
	cubic := func(x float64) float64 {
		if x = math.Abs(x); x < 1 {
			return 1.25*x*x*x - 2.25*x*x + 1
		}
		return -0.75 * (x - 1) * math.Pow(min(x, 2)-2, 2)
	}
	positions := append(slices.Clone(table[:d]), make([]float64, h*w*d)...)
	for p := range h * w {
		cy, cx := (float64(p/w)+0.5)*float64(grid[0])/float64(h)-0.5, (float64(p%w)+0.5)*float64(grid[1])/float64(w)-0.5
		for i := -2; i < grid[0]+2; i++ {
			for j := -2; j < grid[1]+2; j++ {
				for k, v := range row64(table, 1+max(0, min(grid[0]-1, i))*grid[1]+max(0, min(grid[1]-1, j)), d) {
					positions[(1+p)*d+k] += cubic(cy-float64(i)) * cubic(cx-float64(j)) * v
				}
			}
		}
	}
	y := make([][]float64, len(x))
	for i := range x {
		y[i] = slices.Concat(token, x[i])
	}
	return placed(y, positions), []int{1 + h*w, d}
}

// drawnPatches draws the layers of a vision transformer that take an image.
func drawnPatches(t *rapid.T) []LayerSpec {
	e, s := NewPatchPositionEmbedding(), NewLayerScale()
	e.GridSize = rapid.SampledFrom([]Pair{{}, {1, 2}, {3, 2}}).Draw(t, "grid")
	e.Trainable, s.Trainable = rapid.Bool().Draw(t, "positions learn"), rapid.Bool().Draw(t, "scale learns")
	return []LayerSpec{e, s}
}
