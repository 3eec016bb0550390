package step

import (
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/shard"
)

// A step of one microbatch has progress too. The engine reads its clock whenever the backward pass has finished a layer.
func TestProgressMovesWithinAMicrobatch(t *testing.T) {
	t.Parallel()
	task := chatTask(t, "batch: {global: 4, microbatch: 4}\noptimizer: {sgd: 1}\nepochs: 1")
	e, s := NewEngine(task, 1), task.Start()
	var seen []float64
	e.SetClock(func() time.Duration {
		_, done := e.Progress()
		seen = append(seen, done)
		return 0
	})
	for _, least := range []int{3, 5} { // the first pass only guesses its number of operations
		a := NextAttempt(task, s)
		seen = nil
		must(e.Compute(t.Context(), a, shard.Range{Hi: 1}, s.params, nil))(t)
		if last, done := e.Progress(); last != a || done != 1 || !slices.IsSorted(seen) || seen[0] != 0 || len(slices.Compact(seen)) < least {
			t.Errorf("progress %v, then %v", seen, done)
		}
	}
}
