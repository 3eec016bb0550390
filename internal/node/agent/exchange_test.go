package agent

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The simulator has no threads, so only real nodes show a data race between the passes, the group and the loop.
func TestNodesWithSeveralThreadsShareTheStatisticsOfABatch(t *testing.T) {
	t.Parallel()
	task := changedTask(t, testjobs.Stopping, func(j *job.Job) {
		norm := nn.NewBatchNormalization()
		norm.Synchronized = true
		j.Model = slices.Insert(j.Model, 1, job.Section(norm))
	})
	f := newCluster(t, task)
	a, b := f.config("a", "", 2), f.config("b", "", 2)
	a.Threads, b.Threads = 2, 1
	f.run(t.Context(), a, b)
	f.checkFinished(fitted(t, task))
	if !f.reported("2 nodes (a, b)") {
		t.Errorf("the two never trained together: %q", f.events)
	}
}
