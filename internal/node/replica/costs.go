package replica

import (
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// stepCosts holds the costs of the microbatches of one step, which the headers of the step before have announced.
type stepCosts struct {
	step   uint64
	values []uint16 // nil if they are unknown
}

// of returns the costs of an attempt's microbatches, or nil.
func (c stepCosts) of(a *step.Attempt) []uint16 {
	if a.Kind != step.Update || a.Step != c.step {
		return nil
	}
	return c.values
}

// learnCosts scales the compute times of a verdict to microbatches of average cost, so that they show the speeds of the ranks. If the attempt
// has succeeded, it then keeps the costs of the next step.
func (g *generation) learnCosts(vd *step.Verdict) {
	if vd.OutOfSync != nil || g.attempt.Kind != step.Update {
		return
	}
	if costs := g.costs.of(g.attempt); costs != nil {
		all := meanCost(costs, shard.Range{Hi: len(costs)})
		for rank, r := range g.ranges {
			if r.Len() > 0 {
				vd.Work[rank].Nanos = uint64(float64(float64(vd.Work[rank].Nanos)*all) / meanCost(costs, r))
			}
		}
	}
	if vd.Retry == nil && len(vd.NextCosts) > 0 && !slices.Contains(vd.NextCosts, 0) {
		g.costs = stepCosts{g.attempt.Step + 1, vd.NextCosts}
	}
}

func meanCost(costs []uint16, r shard.Range) float64 {
	sum := 0
	for _, c := range costs[r.Lo:r.Hi] {
		sum += int(c)
	}
	return float64(sum) / float64(r.Len())
}
