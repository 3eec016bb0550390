package step

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// Evaluate returns the loss and the metrics of the weights params (see LoadModel) on a dataset: Test, Validation, Train or any other with
// samples of the same shape. It uses all cores, and the result doesn't depend on their number.
//
// The first samples predict the exponents of the fixed-point sums. Without them, or if others don't fit, the dataset is read twice.
func (t *Task) Evaluate(ctx context.Context, params []float32, data dataset.Dataset) (*Evaluation, error) {
	return t.EvaluateWithProgress(ctx, params, data, nil)
}

// EvaluateWithProgress is like Evaluate. After each microbatch it calls progress, unless that is nil, with the number of samples that are
// done. The calls don't overlap. The number starts again if the dataset is read twice.
func (t *Task) EvaluateWithProgress(ctx context.Context, params []float32, data dataset.Dataset, progress func(done, total int)) (*Evaluation, error) {
	if err := t.CheckIsModel(); err != nil {
		return nil, err
	}
	if err := t.checkShapes(data); err != nil {
		return nil, err
	}
	exps := t.startExponents(Evaluate)
	if n := data.Len() / 32; n > 0 && !numerics.DefaultEvalRanges.In(t.Job.Numerics) {
		seen := exact.StartExponents(len(exps))
		if _, err := t.evaluateFirst(ctx, params, data, n, seen, nil); err != nil {
			return nil, err
		}
		exact.Commit(exps, seen)
	}
	return t.evaluateFirst(ctx, params, data, data.Len(), exps, progress)
}

// evaluateFirst evaluates the first n samples. It raises exps until they fit.
func (t *Task) evaluateFirst(ctx context.Context, params []float32, data dataset.Dataset, n int, exps []int16, progress func(done, total int)) (*Evaluation, error) {
	e := t.withoutBackbone()
	e.Feed = job.Feed{}
	if t.HasPeriods() { // data takes their place
		e.Plan = shard.Plan{N: t.Plan.N, Global: t.Plan.Global, Micro: t.Plan.Micro, Shards: t.Plan.Shards}
	}
	e.Validation, e.EvalPlan = data, shard.EvalPlan{N: n, Micro: t.Plan.Micro}
	threads := runtime.GOMAXPROCS(0)
	workers := min(threads, e.EvalPlan.Microbatches())
	memory, needed := e.allotEvaluation(workers, memlimit.SpareFor)
	if err := memlimit.CheckMore(needed); err != nil {
		err.What, err.Remedy = "evaluating the longest microbatch", "use shorter samples or more memory"
		return nil, err
	}
	p := newPool(newEngine(e, workers, memory), team.Config{Threads: threads})
	defer p.Close()
	return p.evaluate(ctx, params, exps, progress)
}

// evaluate evaluates the validation set of the pool's task. It raises exps until they fit.
func (p *Pool) evaluate(ctx context.Context, params []float32, exps []int16, progress func(done, total int)) (*Evaluation, error) {
	t, a := p.engine.task, &Attempt{Kind: Evaluate, ScalarExps: exps}
	plan := t.EvalPlan
	p.team.Linger(true)
	for {
		running := p.begin(ctx, a, shard.Range{Hi: plan.Microbatches()}, params, nil)
		if progress != nil {
			running.progress = func(units int) { progress(min(units*plan.Micro, plan.N), plan.N) }
		}
		c, err := p.engine.run(running, p)
		if err != nil {
			return nil, err
		}
		seen, bad := splitNonFinite(c.Scalars.Seen())
		if !exact.Overflow(a.ScalarExps, seen) {
			scored := c.Count - c.found.skipped
			sumsOf := t.evaluatedSums(a, c.Scalars.Acc(), c.Scalars.Bits())
			return t.evaluationOf(sumsOf, scored, t.Trained.Penalty(params), bad), nil
		}
		exact.Raise(a.ScalarExps, seen)
		a.Retries++
	}
}

// WithThreshold returns a copy of the task for Evaluate, whose metrics apply a decision threshold other than 0.5. It fails unless an
// output of the model is a binary or multi-label classifier.
func (t *Task) WithThreshold(threshold float64) (*Task, error) {
	built, err := t.Task.WithThreshold(threshold)
	if err != nil {
		return nil, err
	}
	c := *t
	c.Task = *built
	c.setMetrics()
	return &c, nil
}

// CourseOf returns the course of the run that wrote a checkpoint, up to that checkpoint.
func (t *Task) CourseOf(snap *checkpoint.Snapshot) (diagnose.Course, error) {
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil && len(snap.Meta) > 0 {
		return diagnose.Course{}, fmt.Errorf("meta.json: %w", err)
	}
	return t.Course(&m), nil
}

// Course returns the course of a run up to a state.
func (t *Task) Course(m *Meta) diagnose.Course {
	c := diagnose.Course{Scalars: t.scalarNames, Base: m.Base, History: m.History, Saved: len(m.History), Finished: m.Next == Finish || m.Next == Done}
	if m.restored() {
		c.Saved = m.SavedEpoch()
	}
	return c
}

// checkShapes returns an error if a dataset is empty or its shapes don't match the model. Label values are checked when they are read.
func (t *Task) checkShapes(data dataset.Dataset) error {
	got, want := data.Info(), t.Train.Info()
	if !slices.Equal(got.Input, want.Input) || got.Target != want.Target || got.Sequence != want.Sequence {
		return fmt.Errorf("dataset %s has input shape %v and label size %d, but the model expects %v and %d",
			got.Name, got.Input, got.Target, want.Input, want.Target)
	}
	if data.Len() == 0 {
		return fmt.Errorf("dataset %s has no samples", got.Name)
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

// withoutBackbone returns a copy of the task whose trained part is the whole model.
func (t *Task) withoutBackbone() *Task {
	whole := *t
	whole.Backbone, whole.Trained = nil, t.Model
	return &whole
}

// Predict returns the model's outputs [n, Model.OutputLen] for the samples x [n, Model.InputLen], like Keras' predict. params holds the
// weights (see LoadModel). It uses all cores. It fails if params or x has the wrong length, or if a sample is invalid; the error names
// that sample.
func (t *Task) Predict(ctx context.Context, params, x []float32) ([]float32, error) {
	if err := t.CheckIsModel(); err != nil {
		return nil, err
	}
	return inference.OfTask(&t.Task, params).Predict(ctx, x)
}
