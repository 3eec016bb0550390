package shard

import (
	"fmt"
	"sort"
)

// A Period is a range of the samples that is learned before all later ones, and the steps that learn it.
type Period struct {
	Index      int    // among the periods of the plan
	Samples    Range  // indices in the data set
	First, End uint64 // its steps are [First, End)
}

// Steps returns the number of steps of the period.
func (p Period) Steps() uint64 { return p.End - p.First }

// periods holds what [Plan.InPeriods] adds to a plan.
type periods struct {
	all     []Period
	plans   []Plan // of each period alone
	earlier uint64 // the periods before the first
}

// InPeriods returns a plan with [Shards] whose one epoch visits ranges of the samples one after the other. ends lists
// the end of each range in ascending order, and the last is N. Each range is cut into shards of its own, and no step
// has samples of two.
//
// The order within a period depends only on its length, its groups and its number, which counts from earlier. A plan
// for the last periods of some data therefore repeats the last steps of the plan for all of them.
func (p Plan) InPeriods(earlier int, ends []int) Plan {
	own := &periods{earlier: uint64(earlier)}
	var last Period
	for i, end := range ends {
		samples := Range{Lo: last.Samples.Hi, Hi: end}
		if samples.Len() < 1 || i == len(ends)-1 && end != p.N {
			panic(fmt.Sprintf("shard: the periods %v do not divide %d samples", ends, p.N))
		}
		alone := p.restrictedTo(samples)
		last = Period{Index: i, Samples: samples, First: last.End, End: last.End + uint64(alone.StepsPerEpoch())}
		own.all, own.plans = append(own.all, last), append(own.plans, alone)
	}
	p.periods = own
	return p
}

// restrictedTo returns the plan for some of the samples, which it numbers from 0.
func (p Plan) restrictedTo(samples Range) Plan {
	shards := *p.Shards
	if shards.Groups != nil {
		shards.Groups = nil
		for _, group := range p.Shards.groupsIn(samples.Lo, samples.Hi) {
			shards.Groups = append(shards.Groups, group.Lo-samples.Lo)
		}
	}
	p.N, p.Shards = samples.Len(), &shards
	return p
}

// Periods returns the periods of a plan from [Plan.InPeriods], and otherwise nil. The caller must not modify them.
func (p Plan) Periods() []Period {
	if p.periods == nil {
		return nil
	}
	return p.periods.all
}

// PeriodOf returns the period of a step in a plan with periods. The steps after the end belong to the last.
func (p Plan) PeriodOf(step uint64) Period {
	all := p.periods.all
	return all[sort.Search(len(all)-1, func(i int) bool { return all[i].End > step })]
}

// inPeriod returns the plan of a step's period, the number of the step in that plan, and the period's first sample.
// The period's number takes the place of the epoch.
func (p Plan) inPeriod(step uint64) (alone Plan, ownStep uint64, first int) {
	period := p.PeriodOf(step)
	number := p.periods.earlier + uint64(period.Index)
	return p.periods.plans[period.Index], number*period.Steps() + (step-period.First)%period.Steps(), period.Samples.Lo
}

// periodSamples is [Plan.Samples] for a plan with periods.
func (p Plan) periodSamples(step uint64, k int, dst []int) []int {
	alone, step, first := p.inPeriod(step)
	dst = alone.Samples(step, k, dst)
	for i := range dst {
		dst[i] += first
	}
	return dst
}

// ShardAt is like [Plan.Shard] for the shards that a step reads, which differ between periods.
func (p Plan) ShardAt(step uint64, k int) (lo, hi int) {
	if p.periods == nil {
		return p.Shard(k)
	}
	alone, _, first := p.inPeriod(step)
	if k >= alone.MaxMicrobatches() { // the period is smaller than a batch
		return first + alone.N, first + alone.N
	}
	lo, hi = alone.Shard(k)
	return first + lo, first + hi
}

// upcomingPeriods is [Plan.Upcoming] for a plan with periods. The window after a period's last is in the next period.
func (p Plan) upcomingPeriods(step uint64, k int) (current, next []Range) {
	current, next = p.windowsFrom(step, k)
	if end := p.PeriodOf(step).End; next == nil && end < uint64(p.StepsPerEpoch()) {
		next, _ = p.windowsFrom(end, k)
	}
	return current, next
}

// windowsFrom returns the window that shard k uses in a step, and the next one in the same period, or nil.
func (p Plan) windowsFrom(step uint64, k int) (current, next []Range) {
	alone, step, first := p.inPeriod(step)
	if k >= alone.MaxMicrobatches() {
		return nil, nil
	}
	shifted := func(w window) (ranges []Range) {
		for _, r := range w {
			ranges = append(ranges, Range{Lo: first + r.Lo, Hi: first + r.Hi})
		}
		return ranges
	}
	left := alone.windowsLeft(step, k)
	if len(left) == 1 {
		return shifted(left[0]), nil
	}
	return shifted(left[0]), shifted(left[1])
}
