package replica

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// A rank without microbatches in this step may have computed some since the last audit.
func TestRanksWithoutMicrobatchesAreSpotChecked(t *testing.T) {
	task := simTask(t)
	a := step.NextAttempt(task, task.Start())
	draws := make([][]int, 3)
	for rank := range draws {
		g := &generation{rank: rank, view: &view.View{Members: make([]view.Member, 3)}, start: view.Start{Donors: []int{0, 1}}, pace: shard.NewPace(3)}
		_, g.ranges = g.assign(task, a, step.Microbatches(task, a))
		if r := g.ranges[2]; r.Len() != 0 {
			t.Fatalf("the rank that copies the state computes %v", r)
		}
		draws[rank] = g.drawSpotChecks(task, a)
	}
	for rank := range draws {
		own, next := draws[rank][0], draws[(rank+1)%3][0]
		if !slices.Contains(draws[rank], next) {
			t.Errorf("rank %d reports the gradients of %v, the next one that of %d", rank, draws[rank], next)
		}
		if own < 0 || own >= step.Microbatches(task, a) {
			t.Errorf("rank %d reports the gradient of microbatch %d of %d", rank, own, step.Microbatches(task, a))
		}
	}
}
