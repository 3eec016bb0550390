package ui

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// BestEpoch describes the best epoch of a run by the metric that early stopping monitors, or else by the validation
// loss, or else by the training loss. The log may have skipped that epoch's line. It returns "" if there is no best
// epoch, as with periods: their scores are of different rows, and the model is always the last.
func BestEpoch(j *job.Job, r train.Result) string {
	if len(r.Periods) > 0 {
		return ""
	}
	monitor, maximize, warmup := "loss", false, 0
	if len(r.History) > 0 && r.History[0].Validation != nil { // the job need not say so: data may name their validation samples
		monitor = "val_loss"
	}
	if e := j.EarlyStopping; e != nil {
		monitor, maximize, warmup = e.Monitor, e.Maximizes(), e.StartFromEpoch
	}
	best, least := -1, 0.0
	for i, e := range r.History {
		values := journal.EpochValues(r.Scalars, e)
		column := slices.IndexFunc(values, func(v train.Value) bool { return v.Name == monitor })
		if column < 0 || e.Epoch <= warmup || e.WithinRound { // within a round, it has the figures of a later epoch
			continue
		}
		x := float64(values[column].Value)
		if maximize {
			x = -x
		}
		if x == x && (best < 0 || x < least) {
			best, least = i, x
		}
	}
	restored := r.Finished && j.EarlyStopping != nil && j.EarlyStopping.RestoreBest
	if restored && r.SavedEpoch > 0 { // early stopping ignores improvements below min_delta
		best = r.SavedEpoch - 1
	}
	if best < 0 {
		return ""
	}
	e := r.History[best]
	if e.Validation != nil {
		e.Train = nil
	}
	kind := recipe.OfJob(&j.Named().Maths)
	values := journal.Labeled(journal.EpochValues(r.Scalars, e), kind == recipe.Chat || kind == recipe.Corpus)
	var texts []string
	for _, v := range values {
		texts = append(texts, Value{Name: v.Name, Value: float64(v.Value)}.String())
	}
	text := fmt.Sprintf("%d of %d (%s)", e.Epoch, len(r.History), strings.Join(texts, ", "))
	switch {
	case !r.Finished:
	case r.RestoredBase && restored && j.EarlyStopping.MinDelta > 0:
		text += "; it does not beat the initial weights by min_delta, so these were restored"
	case r.RestoredBase:
		text += "; the initial weights are better, and were restored"
	case restored:
		text += "; its weights were restored"
	case best < len(r.History)-1:
		text += "; the saved model is from the last epoch"
	}
	return text
}

// StoppedEarly returns why a run finished before its last epoch, or "" if it did not.
func StoppedEarly(j *job.Job, r train.Result) string {
	e := j.EarlyStopping
	if e == nil || !r.Finished || len(r.History) >= j.Epochs {
		return ""
	}
	text := fmt.Sprintf("after epoch %d of %d: %s did not improve in %d epochs (early_stopping.patience)", len(r.History), j.Epochs, e.Monitor, max(1, e.Patience))
	if within := len(step.EpochsWithin(r.History)); within > 0 {
		text += fmt.Sprintf("; the last %d epochs were one round of local steps, with one validation", within+1)
	}
	return text
}
