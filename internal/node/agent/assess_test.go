package agent

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

func TestSkippingMostStepsFailsARunSinceNumerics4(t *testing.T) {
	var state step.State
	state.Step, state.Skipped = 10, 6
	for version, fails := range map[int]bool{3: false, 4: true} {
		var task step.Task
		task.Job = &job.Job{Maths: job.Maths{Numerics: version}}
		if err := checkSkipped(&task, &state); (err != nil) != fails {
			t.Errorf("numerics %d: got %v, want an error: %v", version, err, fails)
		}
	}
}
