package replica

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestTheCostOfCheckpointsPerStepDoesNotGrowWithTheHistory(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	task.Job.Checkpoint = job.Default().Checkpoint
	automatic := newCadence(task, time.Time{})
	task.Job.Checkpoint.EveryMinutes = 0
	explicit := newCadence(task, time.Time{})
	s := task.Start()
	for _, epochs := range []int{0, 100, 600, 6000, 20000} {
		for len(s.History) < epochs {
			values := []report.Number{1. / 3, 2. / 3}
			s.History = append(s.History, report.Epoch{Epoch: len(s.History) + 1, Train: values, Validation: values})
		}
		steps := automatic.steps(s)
		if perStep := uint64(len(step.Snapshot(task, s).Meta)) / steps; perStep > 250 || epochs <= 100 && steps != 100 || explicit.steps(s) != 100 {
			t.Errorf("%d epochs: %d bytes per step, every %d steps, or %d if explicit", epochs, perStep, steps, explicit.steps(s))
		}
	}
}

func TestASlowCheckpointPostponesTheNext(t *testing.T) {
	t.Parallel()
	c := cadence{every: 5 * time.Minute, took: time.Minute, budgeted: true}
	if c.periodic(nil, 1, 2, c.last.Add(49*time.Minute)) || !c.periodic(nil, 1, 2, c.last.Add(50*time.Minute)) {
		t.Error("a checkpoint of one minute must be followed by the next after 50")
	}
}

func TestOnlyTheDefaultIntervalsYieldToTheBudget(t *testing.T) {
	t.Parallel()
	const steps, audit, write = 6000, 3 * time.Second, 2 * time.Second // a step takes a second, and each of two nodes writes
	task := simTask(t)
	s := task.Start()
	for _, c := range []struct{ steps, minutes, want int }{{100, 5, steps / 50 / (3 + 2*2)}, {100, 0, 60}, {100, 30, 60}, {10_000, 1, 100}} {
		task.Job.Checkpoint = job.Checkpoint{EverySteps: c.steps, EveryMinutes: c.minutes, Replicas: 2}
		k, got := newCadence(task, time.Time{}), 0
		k.write = write
		for i := range uint64(steps) {
			if now := k.began.Add(time.Duration(i+1) * time.Second); k.periodic(s, i, i+1, now) && k.affords(now, 8, audit) {
				k.saved(now, 8, audit, write)
				got++
			}
		}
		if got != c.want {
			t.Errorf("every %d steps and %d minutes: %d checkpoints, want %d", c.steps, c.minutes, got, c.want)
		}
	}
}

func TestOneStallOfTheDiskDoesNotUseUpTheBudget(t *testing.T) {
	t.Parallel()
	c := cadence{budgeted: true, write: time.Second}
	c.Replicas = 2
	c.saved(c.began.Add(15*time.Minute), 8, 0, 10*time.Minute)
	if !c.affords(c.last.Add(5*time.Minute), 8, 0) {
		t.Errorf("no checkpoint is allowed: %s are spent, and a write counts as %s", c.paused, c.write)
	}
}
