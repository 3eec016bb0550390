package kernel

import (
	"fmt"
	"testing"
)

// Tiles of every height are copied step by step, whichever way their matrix lies in memory.
func TestCopiesOfTilesHoldTheirSteps(t *testing.T) {
	each(t, func(t *testing.T) {
		if !active.packs {
			t.Skip("reads all factors in place")
		}
		src := source(35)
		var s Scratch
		for _, rows := range []int{1, 7, 8, 16, 29, 50} {
			for _, k := range []int{64, 75, kBlock} {
				x := src.normal(rows * k)
				for tall := 1; tall <= maxRows; tall++ {
					s.height, s.a = share(rows, tall), matrix{x, k, 1}
					s.turnTiles(rows, k)
					checkTiles(t, &s, fmt.Sprintf("%d contiguous rows", rows), k, rowMajor(x, k))
					if tall <= active.rows && rows >= 16 {
						s.a = matrix{x, 1, rows}
						s.copyTiles(k)
						checkTiles(t, &s, fmt.Sprintf("%d rows of contiguous columns", rows), k, transposed(x, rows))
					}
				}
			}
		}
	})
}

// checkTiles compares the copy of a matrix with its elements.
func checkTiles(t *testing.T, s *Scratch, what string, k int, at func(i, p int) float32) {
	t.Helper()
	tiles, _ := s.bufferA()
	for n := range s.height.tiles {
		high := s.height.of(n)
		for p := range k {
			for r := range high {
				if got, want := tiles[n*s.tileStride(k)+p*high+r], at(s.height.row(n)+r, p); got != want {
					t.Fatalf("%s, tile %d of %d rows, step %d of %d, row %d: %g, want %g", what, n, high, p, k, r, got, want)
				}
			}
		}
	}
}
