package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train/report"
)

// Course is how a run went. The zero value means that this is unknown.
type Course struct {
	Scalars  []string        // the names of the loss and the metrics
	Base     []report.Number // their validation values before training; nil unless the initial weights were trained ones
	History  []report.Epoch
	Saved    int // the epoch whose weights the model has; 0 for the initial weights
	Finished bool

	training *lossChange // replaces Base in a run without validation; set by Assess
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
// Without validation, it judges by the training loss.
func (c Course) setback(t *task.Task) []string {
	if c.training != nil {
		return c.trainingSetback(t)
	}
	if c.Base == nil || !c.Finished {
		return nil
	}
	k, minDelta := 0, 0.0
	if es := t.Job.EarlyStopping; es != nil && strings.HasPrefix(es.Monitor, "val_") {
		k, minDelta = max(0, slices.Index(c.Scalars, strings.TrimPrefix(es.Monitor, "val_"))), es.MinDelta
	}
	var text string
	switch before, saved := c.Base[k], c.SavedResults()[k]; {
	case c.Saved == 0:
		text = fmt.Sprintf("the saved model has learned nothing in this run, and keeps its initial weights: val_%s was %.4g before training, "+
			"and %.4g after the last epoch", c.Scalars[k], before, c.History[len(c.History)-1].Validation[k])
		if minDelta > 0 {
			text += fmt.Sprintf(" (early_stopping.min_delta ignores gains of up to %g)", minDelta)
		}
	case clearlyWorse(c.Scalars[k], before, saved):
		text = fmt.Sprintf("the saved model is worse than before training: val_%s went from %.4g to %.4g", c.Scalars[k], before, saved)
	default:
		return nil
	}
	if cause := c.causeOfSetback(t); cause != "" {
		return []string{text, likelyCause + cause}
	}
	return []string{text}
}

// clearlyWorse reports whether the error that a metric measures has grown by more than minGain, or has become NaN.
func clearlyWorse(metric string, before, after report.Number) bool {
	const minDrop = 0.02 // near a score of 1, a single sample would exceed minGain
	switch {
	case math.IsNaN(float64(after)):
		return !math.IsNaN(float64(before))
	case job.Increases(metric):
		return before-after > max(minGain*(1-before), minDrop)
	}
	return after-before > minGain*max(before, -before)
}

const (
	likelyCause   = "likely cause: "
	removeDropout = "pretrained.dropout (remove it)"
)

// causeOfSetback tells overfitting from divergence, or returns "" if the losses show neither. A training loss above the validation loss of
// the initial weights does not prove divergence, since dropout and augmentation raise it too.
func (c Course) causeOfSetback(t *task.Task) string {
	base, first, last := c.Base[0], c.History[0], c.History[len(c.History)-1]
	rate, lossRose := peakOf(scheduleOf(t)), clearlyWorse("loss", base, last.Validation[0])
	stable := first.Validation[0] <= 2*base && last.Train[0] <= first.Train[0]
	switch {
	case addedDropout(t) != "":
		return removeDropout
	case !lossRose && c.Saved > 0:
		return ""
	case !lossRose:
		return fmt.Sprintf("the initial weights already fit such data, or the learning rate of %g does not suit them "+
			"(add other data, or try another rate)", rate) + c.orDecay(t)
	case !stable && clearlyWorse("loss", base, last.Train[0]):
		const evidence = "the training loss, %.4g, is also worse than the loss before training"
		return c.rateTooHigh(t, fmt.Sprintf(evidence, last.Train[0]))
	case last.Train[0] < first.Train[0] && last.Validation[0] > first.Validation[0]:
		remedy := "a lower learning rate or more samples"
		if c.Saved > 0 && first.Validation[0] < base {
			remedy = "fewer epochs, " + remedy
		}
		return overfits(first, last) + " (the model overfits: use " + remedy + ")"
	}
	return fmt.Sprintf("the learning rate of %g is too high for these weights, or the model overfits (lower the rate, or add samples)", rate)
}

// endsInWarmup reports whether the last epoch ended before the learning rate had reached its peak.
func (c Course) endsInWarmup(t *task.Task) bool {
	s := scheduleOf(t)
	return len(c.History) > 0 && c.History[len(c.History)-1].Step < s.WarmupSteps+s.WarmupEpochs*t.StepsPerEpoch()
}

// causeOfFailure returns what the losses of the first and the last epoch say about a model that does not beat its baseline, or "".
func (c Course) causeOfFailure(t *task.Task) string {
	if len(c.History) < 2 {
		return ""
	}
	first, last := c.History[0], c.History[len(c.History)-1]
	switch from, to := first.Train[0], last.Train[0]; {
	case c.endsInWarmup(t):
		return fmt.Sprintf("training ended within the warm-up, at a learning rate of %.2g instead of %g (shorten the warm-up)", last.LR, scheduleOf(t).Initial)
	case math.Abs(float64(to/from)-1) < 0.01:
		return fmt.Sprintf("the training loss hardly changed in %d epochs, from %.4g to %.4g (the learning rate may be too low, or the "+
			"inputs may say nothing about the target)", len(c.History), from, to) + c.orDecay(t)
	case c.divergence(t) != "":
		return c.divergence(t)
	case to < 0.9*from && first.Validation != nil && last.Validation != nil && last.Validation[0] >= first.Validation[0]:
		return overfits(first, last) + " (the model overfits: it needs more samples or regularization, or the inputs say nothing about the target)"
	}
	return ""
}

// divergence returns the likely cause if the training loss of the last epoch is clearly above that of the first, or "".
func (c Course) divergence(t *task.Task) string {
	if len(c.History) < 2 {
		return ""
	}
	from, to := c.History[0].Train[0], c.History[len(c.History)-1].Train[0]
	if !(from > 0 && to > 1.1*from) {
		return ""
	}
	return c.rateTooHigh(t, fmt.Sprintf("the training loss rose from %.4g to %.4g", from, to))
}

// orDecay continues a cause that blames the learning rate, since the losses can't tell that from too much weight decay.
// It returns "" unless the decay clearly changes the weights.
func (c Course) orDecay(t *task.Task) string {
	adamW, ok := t.Job.Optimizer.(*optim.AdamW)
	if !ok || len(c.History) == 0 {
		return ""
	}
	kept := 1.0
	for step := range c.History[len(c.History)-1].Step {
		kept *= max(0, 1-float64(t.Optimizer.LR(step, t.StepsPerEpoch())*adamW.WeightDecay))
	}
	if kept > 1-minGain {
		return ""
	}
	const text = "; or the weight decay of %g may be too high: on its own, it shrinks the trained weights by %.0f %% " +
		"in this run (try %s)"
	return fmt.Sprintf(text, adamW.WeightDecay, 100*(1-kept), advice.Set("weight_decay", 0))
}

func (c Course) rateTooHigh(t *task.Task, evidence string) string {
	const text = "the learning rate of %g is too high: %s (try a tenth of the rate, or less)"
	return fmt.Sprintf(text, peakOf(scheduleOf(t)), evidence) + c.orDecay(t)
}

func overfits(first, last report.Epoch) string {
	return fmt.Sprintf("the training loss fell from %.4g to %.4g, but the validation loss rose from %.4g to %.4g",
		first.Train[0], last.Train[0], first.Validation[0], last.Validation[0])
}
