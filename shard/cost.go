package shard

// AssignByCost is [Pace.Assign] for microbatches whose costs differ, such as those of texts. Costs are positive, in any unit. Of all
// assignments of contiguous ranges in rank order, it returns one whose slowest rank finishes first.
//
// Deprecated: Use [Pace.Deal], which is not limited to ranges.
func (p *Pace) AssignByCost(costs []uint16, rotation int) []Range {
	if len(costs) <= len(p.speeds) { // no rank needs a second microbatch
		return p.Assign(len(costs), rotation)
	}
	total := 0
	for _, c := range costs {
		total += int(c)
	}
	ranges := make([]Range, len(p.speeds))
	early, late := 0.0, p.speeds[0].timeFor(total)
	for range 30 { // bisection
		if middle := (early + late) / 2; p.fill(ranges, costs, middle) {
			late = middle
		} else {
			early = middle
		}
	}
	p.fill(ranges, costs, late)
	return rotate(ranges, rotation)
}

// fill gives each rank as many of the next microbatches as it computes within a time, and reports whether none remains.
func (p *Pace) fill(ranges []Range, costs []uint16, time float64) bool {
	next := 0
	for rank, s := range p.speeds {
		ranges[rank].Lo = next
		for sum := 0; next < len(costs) && s.timeFor(sum+int(costs[next])) <= time; next++ {
			sum += int(costs[next])
		}
		ranges[rank].Hi = next
	}
	return next == len(costs)
}
