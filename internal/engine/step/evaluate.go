package step

import (
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/shard"
)

// Evaluate returns the loss and the metrics of weights (as LoadModel returns them) on a data set: Test,
// Validation, Train or another one with samples of the same shape. The result doesn't depend on
// the number of cores. All of them are used, and the data are read twice, the first time to find
// the exponents of the sums.
func (t *Task) Evaluate(ctx context.Context, params []float32, data dataset.Dataset) (*Evaluation, error) {
	if err := t.checkShapes(data); err != nil {
		return nil, err
	}
	e := t.undivided()
	e.Validation, e.EvalPlan = data, shard.EvalPlan{N: data.Len(), Micro: t.Plan.Micro}
	threads := runtime.GOMAXPROCS(0)
	p := newPool(NewEngine(e, min(threads, e.EvalPlan.Microbatches())), team.Config{Threads: threads})
	defer p.Close()
	a := &Attempt{Kind: Evaluate, ScalarExps: t.startExponents(Evaluate)}
	for {
		c, err := p.computeAndWait(ctx, a, shard.Range{Hi: e.EvalPlan.Microbatches()}, params)
		if err != nil {
			return nil, err
		}
		seen, bad := splitNonFinite(c.Scalars.Seen())
		if !exact.Overflow(a.ScalarExps, seen) {
			return t.evaluationOf(a, c.Scalars.Acc(), c.Scalars.Bits(), c.Count, t.Model.Penalty(params), bad), nil
		}
		exact.Raise(a.ScalarExps, seen)
		a.Retries++
	}
}

// checkShapes returns an error if the model can't take the samples of a data set. Labels are
// checked when they are read.
func (t *Task) checkShapes(data dataset.Dataset) error {
	got, want := data.Info(), t.Train.Info()
	if !slices.Equal(got.Input, want.Input) || got.Target != want.Target || got.Sequence != want.Sequence {
		return fmt.Errorf("data set %s has samples of shape %v and labels of %d values; the model takes %v and %d",
			got.Name, got.Input, got.Target, want.Input, want.Target)
	}
	if data.Len() == 0 {
		return fmt.Errorf("data set %s has no samples", got.Name)
	}
	return nil
}

// splitNonFinite marks the sums that contain NaN or an infinity, and returns the exponents of the
// others.
func splitNonFinite(all []int16) (seen []int16, bad []bool) {
	seen, bad = slices.Clone(all), make([]bool, len(all))
	for i := range seen {
		if _, bad[i] = exact.FirstNonFinite(seen[i : i+1]); bad[i] {
			seen[i] = exact.None
		}
	}
	return seen, bad
}

// undivided returns the task with a trained part that takes samples of the data, and parameters of the whole model.
func (t *Task) undivided() *Task {
	whole := *t
	whole.Backbone, whole.Trained = nil, t.Model
	return &whole
}

// Predict returns the model's outputs [n, Model.OutputLen] for samples x [n, Model.InputLen], as
// Keras' predict does. params are weights as LoadModel returns them. It uses all cores. The error names a
// sample that the model can't take. It is an error if params or x have another length.
func (t *Task) Predict(ctx context.Context, params, x []float32) ([]float32, error) {
	return inference.OfTask(&t.Task, params).Predict(ctx, x)
}
