package task

import (
	"testing"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

func TestKerasEndsAnEpochWithAPass(t *testing.T) {
	for _, c := range []struct {
		definitions   string
		stepsPerEpoch int
		ends          []uint64 // with 10 batches
	}{
		{job.KerasDefinitions, 7, []uint64{7, 10, 17, 20, 27}},
		{job.KerasDefinitions, 4, []uint64{4, 8, 10, 14}},
		{job.KerasDefinitions, 5, []uint64{5, 10, 15}},
		{job.KerasDefinitions, 12, []uint64{10, 20}},
		{job.KerasDefinitions, 0, []uint64{10, 20}},
		{job.OwnDefinitions, 7, []uint64{7, 14, 21}},
		{job.OwnDefinitions, 12, []uint64{12, 24}},
	} {
		maths := job.Maths{Definitions: c.definitions, StepsPerEpoch: c.stepsPerEpoch, Epochs: len(c.ends)}
		task := &Task{Job: &job.Job{Maths: maths}, Plan: shard.Plan{N: 39, Global: 4, Micro: 4}}
		first := uint64(0)
		for i, end := range c.ends {
			if got := task.EpochEnd(i + 1); got != end {
				t.Errorf("%+v: epoch %d ends at %d", c, i+1, got)
			}
			for step := first; step < end; step++ {
				lo, hi := task.EpochOf(step)
				if ends := task.EndsEpoch(step + 1); lo != first || hi != end || ends != (step+1 == end) {
					t.Errorf("%+v: step %d is in [%d, %d), and is the last: %v", c, step, lo, hi, ends)
				}
			}
			first = end
		}
		if got := task.TotalSteps(); got != first {
			t.Errorf("%+v: %d steps in total", c, got)
		}
	}
}
