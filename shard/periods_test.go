package shard

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// randomPeriods returns a plan without periods, and the ends of some periods of its samples.
func randomPeriods(r *rand.Rand) (p Plan, ends []int) {
	p = randomShards(r)
	for end := 0; end < p.N; {
		end = min(p.N, end+1+r.IntN(800))
		ends = append(ends, end)
	}
	if p.Shards.Groups != nil { // a period begins with a group
		p.Shards.Groups = append(p.Shards.Groups, ends[:len(ends)-1]...)
		slices.Sort(p.Shards.Groups)
	}
	return p, ends
}

func TestEachPeriodIsVisitedOnceAndBeforeTheNext(t *testing.T) {
	const seed = 106
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		whole, ends := randomPeriods(r)
		p := whole.InPeriods(r.IntN(5), ends)
		visits := make([]int, p.N)
		for step := range uint64(p.StepsPerEpoch()) {
			period := p.PeriodOf(step).Samples
			for k := range p.Microbatches(step) {
				lo, hi := p.ShardAt(step, k)
				window, _ := p.Upcoming(step, k) // of the first sample
				for n, i := range p.Samples(step, k, nil) {
					visits[i]++
					has := func(r Range) bool { return r.Lo <= i && i < r.Hi }
					if !has(period) || !has(Range{lo, hi}) || n == 0 && !slices.ContainsFunc(window, has) {
						const text = "%+v %v: sample %d of step %d is outside period %v, shard %d to %d, or window %v"
						t.Fatalf(text, whole, ends, i, step, period, lo, hi, window)
					}
				}
			}
		}
		if fewest, most := slices.Min(visits), slices.Max(visits); fewest != 1 || most != 1 {
			t.Fatalf("%+v %v: the samples are visited %d to %d times", whole, ends, fewest, most)
		}
	}
}

func TestAPlanForTheLastPeriodsRepeatsTheLastSteps(t *testing.T) {
	const seed = 107
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		whole, ends := randomPeriods(r)
		all := whole.InPeriods(0, ends)
		from := all.Periods()[r.IntN(len(ends))]
		var laterEnds []int
		for _, end := range ends[from.Index:] {
			laterEnds = append(laterEnds, end-from.Samples.Lo)
		}
		later := whole.restrictedTo(Range{from.Samples.Lo, whole.N}).InPeriods(from.Index, laterEnds)
		if got, want := later.StepsPerEpoch(), all.StepsPerEpoch()-int(from.First); got != want {
			t.Fatalf("%+v %v: %d steps from period %d on, want %d", whole, ends, got, from.Index, want)
		}
		for step := range uint64(later.StepsPerEpoch()) {
			for k := range all.Microbatches(from.First + step) {
				got, want := later.Samples(step, k, nil), all.Samples(from.First+step, k, nil)
				for i := range got {
					got[i] += from.Samples.Lo
				}
				if !slices.Equal(got, want) {
					t.Fatalf("%+v %v: step %d of period %d has %v, want %v", whole, ends, step, from.Index, got, want)
				}
			}
		}
	}
}
