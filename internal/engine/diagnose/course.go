package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Course is how a run went. The zero value means that this is unknown.
type Course struct {
	Scalars  []string        // the names of the loss and the metrics
	Base     []report.Number // their validation values before training; nil unless the initial weights were trained ones
	History  []report.Epoch
	Saved    int // the epoch whose weights the model has; 0 for the initial weights
	Finished bool
}

// SavedResults returns the validation loss and metrics of the saved model, or nil if there are none.
func (c Course) SavedResults() []report.Number {
	if c.Saved == 0 {
		return c.Base
	}
	return c.History[c.Saved-1].Validation
}

// setback returns a warning and its likely cause if a finished run has restored its initial weights, or has saved clearly worse ones. It
// judges by the validation metric that early stopping monitors, or else by the validation loss.
func (c Course) setback(t *task.Task) []string {
	if c.Base == nil || !c.Finished {
		return nil
	}
	k, sign := 0, 1.0
	if es := t.Job.EarlyStopping; es != nil && strings.HasPrefix(es.Monitor, "val_") {
		k = max(0, slices.Index(c.Scalars, strings.TrimPrefix(es.Monitor, "val_")))
		if job.Increases(c.Scalars[k]) {
			sign = -1
		}
	}
	var text string
	switch before, saved := float64(c.Base[k]), float64(c.SavedResults()[k]); {
	case c.Saved == 0:
		text = fmt.Sprintf("the saved model has learned nothing: val_%s was %.4g before training, and %.4g after the last epoch",
			c.Scalars[k], before, c.History[len(c.History)-1].Validation[k])
	case sign*(saved-before) > minGain*math.Abs(before):
		text = fmt.Sprintf("the saved model is worse than before training: val_%s went from %.4g to %.4g", c.Scalars[k], before, saved)
	default:
		return nil
	}
	return []string{text, likelyCause + c.causeOfSetback(t)}
}

const likelyCause = "likely cause: "

// causeOfSetback tells overfitting from divergence by the training loss. That of the initial weights is unknown, so their validation loss
// stands in for it.
func (c Course) causeOfSetback(t *task.Task) string {
	first, last := c.History[0], c.History[len(c.History)-1]
	base, trained := float64(c.Base[0]), float64(last.Train[0])
	margin := float64(minGain * math.Abs(base))
	switch {
	case addedDropout(t) != "":
		return "pretrained.dropout (remove it)"
	case float64(last.Validation[0]) <= base+margin:
		return "the initial weights already fit such data (add other data, or lower the learning rate)"
	case trained > base+margin:
		return rateTooHigh(t, fmt.Sprintf("the training loss, %.4g, is also above the loss before training", trained))
	case last.Train[0] < first.Train[0] && last.Validation[0] > first.Validation[0]:
		return overfits(first, last) + " (the model overfits: use fewer epochs, a lower learning rate or more samples)"
	}
	return fmt.Sprintf("the learning rate of %g is too high for these weights, or the model overfits (lower the rate, or add samples)", scheduleOf(t).Initial)
}

// causeOfFailure returns what the losses of the first and the last epoch say about a model that does not beat its baseline, or "".
func (c Course) causeOfFailure(t *task.Task) string {
	if len(c.History) < 2 {
		return ""
	}
	first, last := c.History[0], c.History[len(c.History)-1]
	s := scheduleOf(t)
	switch from, to := first.Train[0], last.Train[0]; {
	case last.Step < s.WarmupSteps+s.WarmupEpochs*t.StepsPerEpoch():
		return fmt.Sprintf("training ended within the warm-up, at a learning rate of %.2g instead of %g (shorten the warm-up)", last.LR, s.Initial)
	case math.Abs(float64(to/from)-1) < 0.01:
		return fmt.Sprintf("the training loss hardly changed in %d epochs, from %.4g to %.4g (the learning rate may be too low, or the "+
			"inputs may say nothing about the target)", len(c.History), from, to)
	case from > 0 && to > 1.1*from:
		return rateTooHigh(t, fmt.Sprintf("the training loss rose from %.4g to %.4g", from, to))
	case to < 0.9*from && first.Validation != nil && last.Validation != nil && last.Validation[0] >= first.Validation[0]:
		return overfits(first, last) + " (the model overfits: it needs more samples or regularization, or the inputs say nothing about the target)"
	}
	return ""
}

func rateTooHigh(t *task.Task, evidence string) string {
	return fmt.Sprintf("the learning rate of %g is too high: %s (try a tenth of the rate, or less)", scheduleOf(t).Initial, evidence)
}

func overfits(first, last report.Epoch) string {
	return fmt.Sprintf("the training loss fell from %.4g to %.4g, but the validation loss rose from %.4g to %.4g",
		first.Train[0], last.Train[0], first.Validation[0], last.Validation[0])
}
