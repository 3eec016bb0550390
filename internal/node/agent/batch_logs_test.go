package agent

import (
	"context"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestProgressFollowsTheLogsOfItsBatches(t *testing.T) {
	t.Parallel()
	f := newCluster(t, changedTask(t, testjobs.Stopping, func(j *job.Job) { j.BatchLogs = true }))
	c := f.config("a", "", 1)
	var logged uint64
	began := time.Now()
	c.brake = func(context.Context, uint64) {
		if time.Since(began) < 5*progressInterval { // so that several reports are due between two ticks
			time.Sleep(tickInterval / 7)
		}
	}
	c.Line = func(l report.Line) {
		if l.Batches != nil {
			logged += uint64(len(l.Batches.Logs))
		}
		if l.Progress != nil && l.Progress.Step > logged {
			t.Errorf("the progress of step %d has come after only %d logs", l.Progress.Step, logged)
		}
	}
	must(f.runHere(t.Context(), c))(t)
}
