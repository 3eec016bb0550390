package diagnose

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// This file compares a model with its initial weights if the run has no validation set. The losses in its history can't
// do that, since the mean of the first epoch already includes the damage.

// A lossChange holds the losses of the initial and the saved weights on the same training samples.
type lossChange struct {
	before, after report.Number
	samples       int
}

// weighsClasses reports whether training minimizes another loss than evaluation computes, which may therefore rise.
func weighsClasses(t *task.Task) bool {
	for _, o := range t.Objectives() {
		if len(o.ClassWeight)+len(o.ClassWeightByName) > 0 {
			return true
		}
	}
	return t.Job.BalanceClasses
}

// measureTraining computes the losses of some training samples, within the limits that apply to the end token.
func (s Subject) measureTraining(ctx context.Context) (*lossChange, error) {
	t := s.Task
	some, err := draw(ctx, t, t.Train, min(fewSamples, max(maxEndChats, affordable(t))))
	if err != nil {
		return nil, err
	}
	size := 1
	if t.Train.Info().Texts() > 0 { // a ranking loss compares the samples of a microbatch
		size = min(t.Plan.Micro, some.N)
	}
	w := t.Model.NewLimitedWorkspace(size, 1, 0) // without a backward pass, keeping no activations costs nothing
	w.Cancelled = func() bool { return ctx.Err() != nil }
	weights := [2][]float32{s.Start(), s.Params}
	var sums [2]float64
	var flops int64
	n := 0
	for ; n+size <= some.N && flops < maxEndFLOPs; n += size {
		batch := some.batch(n, n+size)
		for k, params := range weights {
			w.Forward(params, batch, nn.Key{}, false)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			for i, loss := range w.Losses() {
				sums[k] += float64(loss * some.weight(n+i))
			}
			flops += batchFLOPs(t, batch)
		}
	}
	return &lossChange{report.Number(sums[0] / float64(n)), report.Number(sums[1] / float64(n)), n}, nil
}

// batchFLOPs returns the operations of a forward pass over a batch.
func batchFLOPs(t *task.Task, b *nn.Batch) int64 {
	if !t.Model.SkipsPadding() {
		return sampleFLOPs(t) * int64(b.N)
	}
	return sampleFLOPs(t) / int64(t.Model.InputLen()) * int64(t.Model.ComputedTokens(b))
}

// trainingSetback returns a warning and its likely cause if the training loss has clearly risen. Overfitting can't
// explain that.
func (c Course) trainingSetback(t *task.Task) []string {
	loss := c.training
	if !clearlyWorse("loss", loss.before, loss.after) {
		return nil
	}
	const text = "the saved model is worse than before training: its loss on %d training samples went from %.4g to %.4g"
	cause := c.rateTooHigh(t, "the model has become worse at the samples that it was trained on")
	if addedDropout(t) != "" {
		cause = removeDropout
	}
	return []string{fmt.Sprintf(text, loss.samples, loss.before, loss.after), likelyCause + cause}
}
