package shard

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestAssignmentByCostIsCompleteAndTheFastest(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		p, costs := NewPace(3), rapid.SliceOfN(rapid.Uint16Range(1, 300), 4, 12).Draw(t, "costs")
		for i := range p.speeds {
			p.speeds[i] = Speed{float64(rapid.IntRange(1, 5).Draw(t, "wave")), rapid.IntRange(1, 3).Draw(t, "threads")}
		}
		takes := func(ranges ...Range) (most float64) {
			for rank, r := range ranges {
				sum := 0
				for _, c := range costs[r.Lo:r.Hi] {
					sum += int(c)
				}
				most = max(most, p.speeds[rank].timeFor(sum))
			}
			return most
		}
		got, n := p.AssignByCost(costs, 0), len(costs)
		if !slices.Equal(got, []Range{{0, got[0].Hi}, {got[0].Hi, got[1].Hi}, {got[1].Hi, n}}) {
			t.Fatalf("ranges %v", got)
		}
		for a := range n + 1 {
			for b := a; b <= n; b++ {
				if other := []Range{{0, a}, {a, b}, {b, n}}; takes(other...) < takes(got...) {
					t.Fatalf("%v takes %v, but %v only %v", got, takes(got...), other, takes(other...))
				}
			}
		}
	})
}
