package agent

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestTheWorkLeftCountsValidation(t *testing.T) {
	task := smallTask(t)
	s, epochs := task.Start(), float64(task.Job.Epochs)
	n, batch, validation := float64(task.Plan.N), float64(task.Plan.Global), float64(task.EvalPlan.N)
	if p := workLeft(task, s, 0.25); p.Train != epochs*n-batch/4 || p.Validation != epochs*validation || p.Update != batch {
		t.Errorf("in the first step: %+v", p)
	}
	s.Step, s.Next, s.History = 2*task.StepsPerEpoch(), step.Evaluate, make([]report.Epoch, 2)
	if p := workLeft(task, s, 0.5); p.Train != (epochs-2)*n || p.Validation != (epochs-1.5)*validation || !p.Validating {
		t.Errorf("in the second validation: %+v", p)
	}
}

func TestTheWorkLeftFollowsStepsPerEpoch(t *testing.T) {
	task := changedTask(t, testjobs.Stopping, func(j *job.Job) { j.StepsPerEpoch = 1 })
	want := 0
	for i := range task.TotalSteps() {
		want += task.Plan.Count(i)
	}
	if p := workLeft(task, task.Start(), 0); p.Train != float64(want) || p.Update != float64(task.Plan.Global) {
		t.Errorf("%+v, want %d samples", p, want)
	}
}
