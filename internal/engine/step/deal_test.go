package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/shard"
)

func TestBalanceKeepsTheFirstStepAndEvensOutTheRest(t *testing.T) {
	t.Parallel()
	got := balance([][]int{{9, 1, 5}, {2, 3, 4}, {7, 4, 1}, {5, 5, 5}})
	// The sums are 9 1 5, then 10 8 9 with the third row, then 12 12 12 with the second.
	if want := [][]int{{0, 1, 2}, {0, 2, 1}, {2, 0, 1}, {0, 1, 2}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("shares %v, want %v", got, want)
	}
}

func TestVirtualWorkersGetAboutEqualTokensSinceNumerics5(t *testing.T) {
	t.Parallel()
	// excess returns by how many tokens the busiest virtual workers of all rounds exceed the mean.
	excess := func(version int) (sum int) {
		task := testTask(t, wholeJob("unevenrounds"))
		task.Job.Numerics = version
		e, s := NewEngine(task, 1), task.Start()
		for w := e.workers[0]; s.Step < task.TotalSteps(); s.Step += UpdateSteps(task, s.Step) {
			a, most, all := NextAttempt(task, s), 0, 0
			for unit := range 4 {
				e.begin(a, shard.Range{Lo: unit, Hi: unit + 1}, nil)
				if err := w.computeUnit(a, unit, s.params, microbatch{}); err != nil {
					t.Fatal(err)
				}
				tokens := 0
				for step := s.Step; step < s.Step+UpdateSteps(task, s.Step); step++ {
					tokens += must(w.countTokens(step, w.deal.share(task, step, unit)))(t)
				}
				most, all = max(most, tokens), all+tokens
			}
			sum += most - all/4
		}
		return sum
	}
	if before, dealt := excess(numerics.V4), excess(numerics.Newest); 3*dealt > before {
		t.Errorf("the busiest virtual workers have %d tokens too many, and %d without a deal", dealt, before)
	}
}
