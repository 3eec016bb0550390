package shard

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNoRankExceedsItsCap(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		most, sum := rapid.SliceOfN(rapid.IntRange(1, 9), 1, 6).Draw(t, "caps"), 0
		for _, n := range most {
			sum += n
		}
		whole, rotation := rapid.IntRange(1, sum).Draw(t, "whole"), rapid.IntRange(0, 3).Draw(t, "rotation")
		costs := rapid.SliceOfN(rapid.Uint16Range(1, 100), 1, 2*whole).Draw(t, "costs")
		p := NewPace(len(most))
		p.Cap(most, whole)
		_, dealt := p.Deal(costs, rotation)
		for _, ranges := range [][]Range{p.Assign(len(costs), rotation), dealt} {
			owners := make([]int, len(costs))
			for rank, r := range ranges {
				if (r.Len()-1)*whole >= most[rank]*len(costs) {
					t.Fatalf("rank %d has too many microbatches in %v", rank, ranges)
				}
				for i := r.Lo; i < r.Hi; i++ {
					owners[i]++
				}
			}
			if slices.Min(owners) != 1 || slices.Max(owners) != 1 {
				t.Fatalf("%v are no partition of %d microbatches", ranges, len(costs))
			}
		}
	})
}

// The fast rank has no room for more, so other speeds would change nothing.
func TestACappedPaceDoesNotKeepChanging(t *testing.T) {
	t.Parallel()
	p := NewPace(2)
	p.Cap([]int{4, 8}, 8)
	for step := range 3 * paceMemory {
		if p.Observe(p.Assign(8, 0), []Work{{Nanos: 100}, {Nanos: 900}}) {
			t.Fatalf("the assignment changes in step %d, to %v", step, p.Assign(8, 0))
		}
	}
}
