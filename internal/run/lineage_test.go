package run

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
)

func TestCheckpointsIdentifyTheDataAndWhatIsLeftOut(t *testing.T) {
	w := newFineTuning(t, "bert")
	lines := []string{labeled("known"), pretrained, classLoss, "validation: {split: 0.5}"}
	if use := step.DataUseOf(w.task(nil, append(lines, "numerics: 5")...).ForkStart()); use.Fingerprint != "" {
		t.Errorf("a checkpoint of numerics version 5 has %+v", use)
	}
	all := w.task(nil, lines...)
	fewer, err := all.Without([]int{0})
	if err != nil {
		t.Fatal(err)
	}
	joined := w.task(fewer.ForkStart(), lines...)
	if joined.Trajectory != fewer.Trajectory || joined.Trajectory == all.Trajectory || joined.LeftOut() != 1 {
		t.Errorf("a node that has only the initial state leaves out %d samples, want 1, or has another run fingerprint", joined.LeftOut())
	}
}
