package ui

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

func TestTheBestEpochIsThatOfTheMonitor(t *testing.T) {
	history := []train.Epoch{
		{Epoch: 1, Train: []train.Number{0.9, 0.5}, Validation: []train.Number{0.8, 0.4}},
		{Epoch: 2, Train: []train.Number{0.5, 0.7}, Validation: []train.Number{0.6, 0.6}},
		{Epoch: 3, Train: []train.Number{0.3, 0.9}, Validation: []train.Number{0.7, 0.7}},
		{Epoch: 4, Train: []train.Number{0.4, 0.8}, Validation: []train.Number{train.Number(math.NaN()), 0.7}},
	}
	var trained []train.Epoch // without validation
	for _, e := range history {
		e.Validation = nil
		trained = append(trained, e)
	}
	validated := &job.Validation{Split: 0.1}
	for _, c := range []struct {
		name    string
		job     job.Maths
		history []train.Epoch
		want    string
	}{
		{"validation loss", job.Maths{Validation: validated}, history, "2 of 4 (val_loss 0.6000, val_accuracy 0.6000); the saved model is from the last epoch"},
		{"data with validation samples of their own", job.Maths{}, history, "2 of 4 (val_loss 0.6000, val_accuracy 0.6000); the saved model is from the last epoch"},
		{"training loss", job.Maths{}, trained, "3 of 4 (loss 0.3000, accuracy 0.9000); the saved model is from the last epoch"},
		{
			"accuracy, for early stopping",
			job.Maths{Validation: validated, EarlyStopping: &job.EarlyStopping{Monitor: "val_accuracy", Mode: "auto", RestoreBest: true}}, history,
			"3 of 4 (val_loss 0.7000, val_accuracy 0.7000); its weights were restored",
		},
	} {
		r := train.Result{Finished: true, Scalars: []string{"loss", "accuracy"}, History: c.history}
		if got := BestEpoch(&job.Job{Maths: c.job}, r); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	if got := BestEpoch(&job.Job{}, train.Result{}); got != "" {
		t.Errorf("without an epoch: %q", got)
	}
}

func TestARunThatStoppedEarlySaysWhy(t *testing.T) {
	j := &job.Job{Maths: job.Maths{Epochs: 9, EarlyStopping: &job.EarlyStopping{Monitor: "val_loss", Patience: 2}}}
	r := train.Result{Finished: true, History: make([]train.Epoch, 4)}
	rounds := r
	rounds.History = slices.Clone(r.History)
	rounds.History[2].WithinRound = true
	if got, want := StoppedEarly(j, rounds), "the last 2 epochs were one round of local steps, with one validation"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q at its end", got, want)
	}
	if got, want := StoppedEarly(j, r), "after epoch 4 of 9: val_loss did not improve in 2 epochs (early_stopping.patience)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r.History = make([]train.Epoch, 9)
	if got := StoppedEarly(j, r); got != "" {
		t.Errorf("after all epochs: %q", got)
	}
}
