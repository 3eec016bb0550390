package agent

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// After early stopping, the last Progress has the last epoch as the current one, and all its steps are done.
func TestProgressAfterEarlyStopping(t *testing.T) {
	task := smallTask(t)
	perEpoch, total := task.StepsPerEpoch(), task.TotalSteps()
	for _, tc := range []struct {
		epochs int // done
		next   step.Kind
		epoch  int
		steps  uint64
	}{
		{0, step.Update, 1, total},
		{3, step.Evaluate, 3, total},
		{3, step.Update, 4, total},
		{3, step.Restore, 3, 3 * perEpoch},
		{3, step.Finish, 3, 3 * perEpoch},
		{3, step.Done, 3, 3 * perEpoch},
		{task.Job.Epochs, step.Done, task.Job.Epochs, total},
	} {
		s := task.Start()
		s.Next, s.Step, s.History = tc.next, uint64(tc.epochs)*perEpoch, make([]report.Epoch, tc.epochs)
		if epoch, steps := step.Progress(task, s); epoch != tc.epoch || steps != tc.steps {
			t.Errorf("%d epochs done, %s next: epoch %d of a job of %d steps, want %d of %d",
				tc.epochs, tc.next, epoch, steps, tc.epoch, tc.steps)
		}
	}
}

func TestSamplesOfACopiedStateAreNoSpeed(t *testing.T) {
	var s speed
	begin := time.Now()
	at := func(seconds int, samples uint64) { s.measure(begin.Add(time.Duration(seconds)*time.Second), samples) }
	at(0, 0)
	at(1, 0)
	s.skip()
	at(2, 1_000_000)
	at(3, 1_000_100)
	if s.rate != 100 {
		t.Errorf("a node that has copied a state reports %v samples per second, want 100", s.rate)
	}
}
