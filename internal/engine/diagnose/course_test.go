package diagnose_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/train/report"
)

func TestARunIsComparedWithItsStart(t *testing.T) {
	t.Parallel()
	s := onTrain(taskOf(t, rare, raw+sigmoid), 10, -145)
	nan := report.Number(math.NaN())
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
		{[][2]report.Number{{0.8, 1.1}, {0.2, 2}}, 0, []string{"was 1 before training, and 2 after", "overfits: use a lower"}},
		{[][2]report.Number{{0.8, 0.9}, {0.2, 2}}, 2, []string{"worse than before", "overfits: use fewer epochs"}},
		{[][2]report.Number{{1.6, 1.1}, {1.2, 1.3}}, 2, []string{"worse than before", "the model overfits:"}}, // as with augmentation
		{[][2]report.Number{{9, 5}, {7, 6}}, 2, []string{"worse than before", "is too high:"}},
		{[][2]report.Number{{nan, nan}}, 1, []string{"went from 1 to NaN", "is too high:"}},
	} {
		s.Course = diagnose.Course{Scalars: []string{"loss"}, Base: []report.Number{1}, Saved: c.saved, Finished: true}
		for _, l := range c.losses {
			s.History = append(s.History, report.Epoch{Train: l[:1], Validation: l[1:]})
		}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, c.want...)
	}
}

func TestAMonitoredAccuracyIsJudgedByItsErrors(t *testing.T) {
	t.Parallel()
	s := onTrain(taskOf(t, rare, raw+sigmoid+"metrics: [accuracy]\nvalidation: 0.2\nearly_stopping: {monitor: val_accuracy, min_delta: 0.1}"), 10, -145)
	s.Course = diagnose.Course{Scalars: []string{"loss", "accuracy"}, Base: []report.Number{1, 0.99}, Saved: 1, Finished: true}
	for accuracy, want := range map[report.Number][]string{0.98: nil, 0.945: {"val_accuracy went from 0.99 to 0.945"}} {
		s.History = []report.Epoch{{Train: s.Base, Validation: []report.Number{1, accuracy}}}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, want...)
	}
	s.Saved = 0
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "min_delta ignores gains of up to 0.1", "already fit")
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
		s.Finished = true
		got := diagnose.EndlessAnswers(s.Task, s.Course, "")
		if strings.Contains(got, "warm-up") != strings.Contains(want, "warm-up") || strings.Contains(got, "longer") {
			t.Errorf("%s: %s", rate, got)
		}
	}
}

func TestARunWithoutValidationIsComparedOnItsTrainingSamples(t *testing.T) {
	t.Parallel()
	built := taskOf(t, rare, raw+sigmoid)
	good, better := []float32{2, -29}, []float32{10, -145}
	s := onTrain(built, better...)
	s.Finished, s.Start = true, func() []float32 { return good }
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings)

	// The loss is the mean of log(1 + exp(-|10 x - 145|)) for x from 0 to 19, before it rises.
	s.Params, s.Start = good, func() []float32 { return better }
	wantTexts(t, diagnose.Assess(t.Context(), s).Warnings,
		"its loss on 20 training samples went from 0.000671", "the learning rate of 0.02 is too high")
}

func TestWeightsMayRaiseTheUnweightedTrainingLoss(t *testing.T) {
	t.Parallel()
	rows := table("x,w,y", 20, func(i int) string { return fmt.Sprintf("%d,%d,%d", i, 1+i/15*8, i/15) })
	for _, data := range []string{
		"data: {csv: {path: data.csv, target: y, sample_weight: w}}\n",
		"data: {csv: {path: data.csv, target: y, ignore: [w]}}\nclass_weight: [1, 9]\n",
	} {
		// The odds of class 1 are 1:3 without the weights, and 3:1 with them.
		s := onTrain(taskOf(t, rows, data+sigmoid), 0, 1.1)
		s.Finished, s.Start = true, func() []float32 { return []float32{0, -1.1} }
		if got := fmt.Sprint(diagnose.Assess(t.Context(), s).Warnings); strings.Contains(got, "worse than before") {
			t.Errorf("%s%s", data, got)
		}
	}
}

func TestWeightDecayIsNotTakenForTheLearningRate(t *testing.T) {
	t.Parallel()
	for decay, want := range map[string]string{
		"0.1": "the learning rate may be too low",
		"0.5": "about the target); or the weight decay of 0.5 may be too high",
		"5":   "the weight decay of 5 may be too high: on its own, it shrinks the trained weights by 75 %",
	} {
		// Only the two steps that were taken count.
		text := "epochs: 9\nbatch: 20\noptimizer: {adamw: {learning_rate: 0.1, weight_decay: " + decay + "}}"
		s := onTrain(taskOf(t, rare, raw+sigmoid+text))
		s.History = []report.Epoch{{Step: 1, Train: []report.Number{1}}, {Step: 2, Train: []report.Number{1}}}
		wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, "does not beat the baseline", want)
	}
}
