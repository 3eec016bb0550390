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
	var passes [2][]float64
	for i := range passes {
		a := NextAttempt(task, s)
		seen = nil
		must(e.Compute(t.Context(), a, shard.Range{Hi: 1}, s.params, nil))(t)
		passes[i] = slices.Compact(seen)
		if last, done := e.Progress(); last != a || done != 1 || !slices.IsSorted(passes[i]) || passes[i][0] != 0 || len(passes[i]) < 5 {
			t.Errorf("progress %v, then %v", passes[i], done)
		}
	}
	if !slices.Equal(passes[0], passes[1]) {
		t.Errorf("the progress of the first pass is %v, and that of the second %v", passes[0], passes[1])
	}
}
