package draft

import (
	"testing"

	"github.com/dlnode/dlnode/job"
)

func TestEpochsThatArePartsOfAPassCountAsPasses(t *testing.T) {
	j := &job.Maths{Epochs: 24, StepsPerEpoch: 55, Batch: job.Batch{Global: 2048}}
	j.Validation = &job.Validation{Split: 0.1}
	if got := passesOf(j, 1_000_000); got != 3 {
		t.Errorf("got %d passes, want 3", got)
	}
}
