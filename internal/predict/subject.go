package predict

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
)

// subject implements recipe.Subject.
type subject struct {
	*Labeled // its task has the weights
	params   []float32
	samples  []int // indices in Data
	output   recipe.Output
	labelAt  int // where the output's part begins in a label
}

// Samples replaces the labels of the time steps that the model masks by dataset.Padding.
func (s subject) Samples(ctx context.Context, visit func(x, label []float32)) error {
	info, masked := s.Data.Info(), s.Task.Model.Paddings()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	label := y[s.labelAt:][:s.output.Label.Len]
	for _, i := range s.samples {
		if _, err := dataset.ReadContext(ctx, s.Data, i, x, y); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		if err := s.Task.CheckSample(x, y); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		if s.output.Label.Sequence && len(label) == len(x) {
			for t, token := range x {
				if slices.Contains(masked, int(token)) {
					label[t] = dataset.Padding
				}
			}
		}
		visit(x, label)
	}
	return ctx.Err()
}

func (s subject) Predict(ctx context.Context, visit func(x, label, values []float32)) error {
	model := inference.OfTask(&s.Task.Task, s.params)
	nx, ny, width := model.Model.InputLen(), s.output.Label.Len, model.Model.OutputLen()
	var xs, labels []float32
	batch, done := s, 0
	for batch.samples = range slices.Chunk(s.samples, model.BatchSize()) {
		xs, labels = xs[:0], labels[:0]
		err := batch.Samples(ctx, func(x, label []float32) {
			xs = append(xs, x...)
			labels = append(labels, label...)
		})
		if err != nil {
			return err
		}
		out, err := model.Predict(ctx, xs)
		if err != nil {
			return err
		}
		for i := range batch.samples {
			visit(xs[i*nx:][:nx], labels[i*ny:][:ny], s.output.Of(out[i*width:]))
		}
		done += len(batch.samples)
		s.report("scoring", "records", done, len(s.samples))
	}
	return nil
}

func (s subject) Losses(ctx context.Context) (losses []float64, err error) {
	penalty := s.Task.Model.Penalty(s.params)
	for _, i := range s.samples {
		e, err := s.Task.Evaluate(ctx, s.params, dataset.Slice(s.Data, i, i+1))
		if err != nil {
			return nil, err
		}
		losses = append(losses, float64(e.Scalars[0])-penalty)
		s.report("scoring", "records", len(losses), len(s.samples))
	}
	return losses, nil
}

func (s subject) Generate(ctx context.Context, requests []recipe.Request) (answers []recipe.Completion, err error) {
	var all []inference.Request
	for _, r := range requests {
		all = append(all, inference.Request{Prompt: r.Prompt, MaxTokens: r.MaxTokens})
	}
	progress := func(done int) { s.report("generating", "answers", done, len(all)) }
	progress(0)
	completions, err := inference.CompleteAll(ctx, inference.OfTask(&s.Task.Task, s.params), all, inference.Sampling{}, progress)
	for _, c := range completions {
		answers = append(answers, recipe.Completion{Tokens: c.Tokens, Ended: c.Ended})
	}
	return answers, err
}

// Score returns the marks of the model for some samples, in their order. Those of several outputs are joined.
func (r *Run) Score(ctx context.Context, l *Labeled, samples []int) (_ *recipe.Sheet, err error) {
	s := subject{Labeled: new(*l), samples: samples}
	if s.Task, s.params, err = l.Task.WithWeights(r.Snapshot); err != nil {
		return nil, inference.Incompatible(err)
	}
	all := &recipe.Sheet{Marks: make([]recipe.Mark, len(samples))}
	for i, o := range s.Task.Outputs() {
		s.output, s.labelAt = o, s.Task.Objectives()[i].At
		sheet, err := o.Kind.Score(ctx, o, s)
		if err != nil || o.Name == "" {
			return sheet, err
		}
		all.Join(o.Name, sheet)
	}
	return all, nil
}
