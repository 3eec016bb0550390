package step

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// With all samples in each step their order doesn't matter, so a fork with the same job has to move the
// weights exactly as the continued run would.
func TestAForkInheritsTheOptimizerState(t *testing.T) {
	t.Parallel()
	for _, version := range []int{numerics.Newest, numerics.V2} {
		j, train, test, err := testjobs.Small()
		if err != nil {
			t.Fatal(err)
		}
		j.Numerics, j.Model, j.Batch, j.Epochs = version, []job.Section{j.Model[0], j.Model[2]}, job.Batch{Global: 200, Microbatch: 1}, 20
		whole := must(NewTask(j, train, test))(t)
		states := statesOf(t, whole)
		fork := must(Fork(j, train, test, states[10]))(t)
		on := statesOf(t, fork)
		var off, moved float64
		for i, w := range states[20].Model {
			for k := range w.Data {
				off = max(off, math.Abs(float64(w.Data[k]-on[10].Model[i].Data[k])))
				moved = max(moved, math.Abs(float64(w.Data[k]-states[10].Model[i].Data[k])))
			}
		}
		if same := off < 1e-4*moved; same != (version != numerics.V2) {
			t.Errorf("numerics %d: after ten steps a weight of the fork is %v off, of a movement of %v", version, off, moved)
		}

		// A fork of a fork continues the step count, and the initial state alone gives the same run.
		again := must(Fork(j, train, test, on[10]))(t)
		if want := map[bool]uint64{true: 20}[version != numerics.V2]; again.start.Inherited != want {
			t.Errorf("numerics %d: a fork of a fork inherits %d steps, want %d", version, again.start.Inherited, want)
		}
		resumed, err := Fork(j, train, test, again.ForkStart())
		if err != nil || resumed.Trajectory != again.Trajectory {
			t.Errorf("numerics %d: the fork is another run when it starts from its own initial state (%v)", version, err)
		}
	}
}
