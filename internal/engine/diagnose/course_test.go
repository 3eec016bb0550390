package diagnose_test

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/train/report"
)

func TestARunIsComparedWithItsStart(t *testing.T) {
	t.Parallel()
	s := onTrain(taskOf(t, rare, raw+sigmoid), 10, -145)
	for _, c := range []struct {
		losses [][2]report.Number // training and validation, by epoch; the base has 1
		saved  int
		want   []string
	}{
		{[][2]report.Number{{1, 0.5}}, 1, nil},
		{[][2]report.Number{{1, 1.01}}, 1, nil},
		{[][2]report.Number{{1, 0.5}, {9, 9}}, 1, nil},
		{[][2]report.Number{{1, 1.01}}, 0, []string{"has learned nothing", "already fit"}},
		{[][2]report.Number{{7, 9}}, 1, []string{"val_loss went from 1 to 9", "the learning rate of 0.02 is too high: the training loss, 7,"}},
		{[][2]report.Number{{0.8, 1.1}, {0.2, 2}}, 0, []string{"was 1 before training, and 2 after", "overfits: use fewer epochs"}},
	} {
		s.Course = diagnose.Course{Scalars: []string{"loss"}, Base: []report.Number{1}, Saved: c.saved, Finished: true}
		for _, l := range c.losses {
			s.History = append(s.History, report.Epoch{Train: l[:1], Validation: l[1:]})
		}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, c.want...)
	}
}

func TestTheHistoryExplainsAModelThatHasNotLearned(t *testing.T) {
	t.Parallel()
	for rate, want := range map[string]string{
		"3": "the learning rate of 3 is too high: the training loss rose from 1 to 4",
		"{schedule: linear, initial: 3, warmup_steps: 9}": "ended within the warm-up",
	} {
		s := onTrain(taskOf(t, rare, raw+sigmoid+"optimizer: {sgd: {learning_rate: "+rate+"}}"))
		s.History = []report.Epoch{{Step: 1, Train: []report.Number{1}}, {Step: 2, Train: []report.Number{4}}}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "does not beat the baseline", want)
	}
}
