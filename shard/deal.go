package shard

import (
	"cmp"
	"slices"
)

// Deal distributes microbatches whose costs differ, such as those of texts, so that the slowest rank finishes early.
// Costs are positive, in any unit. It returns the microbatches in the order of their ranks, and the range of that order
// that each rank computes. Each rank's microbatches are in ascending order.
//
// The most costly microbatch goes first, to the rank that would finish it earliest. Then the slowest rank trades with the others as long
// as that helps. Ties go to the lowest rank, so every node computes the same deal. rotation is as in [Assign].
func Deal(costs []uint16, speeds []Speed, rotation int) (order []int, ranges []Range) {
	d := dealing{costs: costs, speeds: speeds, owners: make([]int, len(costs)), loads: make([]int, len(speeds))}
	order = make([]int, len(costs))
	for mb := range order {
		order[mb] = mb
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(costs[b], costs[a]) })
	for _, mb := range order {
		d.give(mb)
	}
	for trades := 0; len(costs) <= manyEach*len(speeds) && trades < 2*len(speeds) && d.trade(); {
		trades++
	}

	slices.SortFunc(order, func(a, b int) int { return cmp.Or(d.owners[a]-d.owners[b], a-b) })
	ranges = make([]Range, len(speeds))
	at := 0
	for rank := range ranges {
		ranges[rank].Lo = at
		for at < len(order) && d.owners[order[at]] == rank {
			at++
		}
		ranges[rank].Hi = at
	}
	return order, rotate(ranges, rotation)
}

// Deal calls the function [Deal] with the speeds of the last few steps. Unlike [Pace.Assign], it follows a change of
// speed at once, since a rank gets other microbatches in every step anyway.
func (p *Pace) Deal(costs []uint16, rotation int) (order []int, ranges []Range) {
	order, ranges = Deal(costs, p.measured(paceWindow), rotation)
	return order, p.caps.apply(ranges)
}

// manyEach is the number of microbatches per rank above which Deal skips trading, since the cheapest microbatches
// already even out the ranks.
const manyEach = 16

// dealing is the state of Deal.
type dealing struct {
	costs  []uint16
	speeds []Speed
	owners []int // the rank of each microbatch
	loads  []int // by rank: the sum of its costs
}

// finish returns when a rank is done if its load grows by some cost.
func (d *dealing) finish(rank, more int) float64 { return d.speeds[rank].timeFor(d.loads[rank] + more) }

// give gives a microbatch to the rank that would finish it first.
func (d *dealing) give(mb int) {
	best, cost := 0, int(d.costs[mb])
	for rank := range d.loads {
		if d.finish(rank, cost) < d.finish(best, cost) {
			best = rank
		}
	}
	d.owners[mb] = best
	d.loads[best] += cost
}

// trade exchanges a microbatch of the slowest rank for a cheaper microbatch of another rank, such that the later of the
// two ranks finishes as early as possible. It reports whether any exchange helps.
func (d *dealing) trade() bool {
	slowest := 0
	for rank := range d.loads {
		if d.finish(rank, 0) > d.finish(slowest, 0) {
			slowest = rank
		}
	}
	earliest, given, taken := d.finish(slowest, 0), -1, -1
	for a, owner := range d.owners {
		for b := 0; owner == slowest && b < len(d.owners); b++ {
			moved := int(d.costs[a]) - int(d.costs[b])
			if both := max(d.finish(slowest, -moved), d.finish(d.owners[b], moved)); both < earliest {
				earliest, given, taken = both, a, b
			}
		}
	}
	if given < 0 {
		return false
	}
	moved, other := int(d.costs[given])-int(d.costs[taken]), d.owners[taken]
	d.loads[slowest] -= moved
	d.loads[other] += moved
	d.owners[given], d.owners[taken] = other, slowest
	return true
}

// timeFor returns the time for work of a cost, which all threads share.
func (s Speed) timeFor(cost int) float64 { return float64(float64(cost)*s.Wave) / float64(s.Threads) }
