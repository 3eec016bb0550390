package shard

import (
	"cmp"
	"slices"
)

// Cap limits each rank to a fraction of the microbatches of every step: most[rank] of each whole, rounded up. Unlike
// [Pace.Limit], it also holds for a rotation and for a deal. It has no effect if all ranks together have less than
// whole.
func (p *Pace) Cap(most []int, whole int) {
	p.caps, p.assigned = caps{slices.Clone(most), whole}, nil
}

// caps has the arguments of Pace.Cap. The zero value is unlimited.
type caps struct {
	most  []int
	whole int
}

// apply moves microbatches from the ranges that are too long to the shortest ones with room. They keep their order.
func (c caps) apply(ranges []Range) []Range {
	if c.most == nil {
		return ranges
	}
	counts, most, microbatches := make([]int, len(ranges)), make([]int, len(ranges)), 0
	for _, r := range ranges {
		microbatches += r.Len()
	}
	surplus := 0
	for rank, r := range ranges {
		most[rank] = int((int64(c.most[rank])*int64(microbatches) + int64(c.whole) - 1) / int64(c.whole))
		counts[rank] = min(r.Len(), most[rank])
		surplus += r.Len() - counts[rank]
	}
	for range surplus {
		shortest := -1
		for rank, n := range counts {
			if n < most[rank] && (shortest < 0 || n < counts[shortest]) {
				shortest = rank
			}
		}
		if shortest < 0 {
			return ranges
		}
		counts[shortest]++
	}
	return resized(ranges, counts)
}

// resized returns consecutive ranges of some lengths, which are in the same order as the given ones.
func resized(ranges []Range, lengths []int) []Range {
	ranks := make([]int, len(ranges))
	for rank := range ranks {
		ranks[rank] = rank
	}
	slices.SortStableFunc(ranks, func(a, b int) int {
		return cmp.Or(ranges[a].Lo-ranges[b].Lo, ranges[a].Hi-ranges[b].Hi)
	})
	result, at := make([]Range, len(ranges)), 0
	for _, rank := range ranks {
		result[rank] = Range{at, at + lengths[rank]}
		at += lengths[rank]
	}
	return result
}
