package replica

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// stepCosts holds the cost of each unit of work in one step, as announced in the headers of the previous step.
type stepCosts struct {
	step   uint64
	values []uint16 // nil if they are unknown
	usual  float64  // the mean of the first costs in this view; speeds are measured in units of this cost
}

// of returns the costs of an attempt's units, or nil.
func (c stepCosts) of(a *step.Attempt) []uint16 {
	if a.Kind != step.Update || a.Step != c.step {
		return nil
	}
	return c.values
}

// learnCosts stores the costs of the next step, which the headers of a successful update carry.
func (g *generation) learnCosts(vd *step.Verdict) {
	if len(vd.NextCosts) > 0 && !slices.Contains(vd.NextCosts, 0) {
		g.costs = stepCosts{g.attempt.Step + 1, vd.NextCosts, cmp.Or(g.costs.usual, meanCost(vd.NextCosts))}
	}
}

// weight returns the mean cost of a rank's units in the running attempt, divided by stepCosts.usual. It is 1 if costs
// are unknown.
func (g *generation) weight(rank int) float64 {
	costs, r := g.costs.of(g.attempt), g.ranges[rank]
	if costs == nil || r.Len() == 0 {
		return 1
	}
	sum := 0
	for i := r.Lo; i < r.Hi; i++ {
		sum += int(costs[g.attempt.Unit(i)])
	}
	return float64(sum) / float64(r.Len()) / g.costs.usual
}

// usualWork scales each rank's compute time to units of the usual cost, so that the times reflect only the ranks'
// speeds.
func (g *generation) usualWork(work []shard.Work) []shard.Work {
	if g.costs.of(g.attempt) == nil {
		return work
	}
	work = slices.Clone(work)
	for rank := range work {
		work[rank].Nanos = uint64(float64(work[rank].Nanos) / g.weight(rank))
	}
	return work
}

func meanCost(costs []uint16) float64 {
	sum := 0
	for _, c := range costs {
		sum += int(c)
	}
	return float64(sum) / float64(len(costs))
}
