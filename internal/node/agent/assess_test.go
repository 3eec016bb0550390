package agent

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
)

func TestSkippingMostStepsFailsARun(t *testing.T) {
	for skipped, fails := range map[uint64]bool{5: false, 6: true} {
		var state step.State
		state.Step, state.Skipped = 10, skipped
		if err := checkSkipped(&state); (err != nil) != fails {
			t.Errorf("%d of 10 steps are skipped: got %v, want an error: %v", skipped, err, fails)
		}
	}
}
