package infer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/recipe"
)

// batcher collects samples of one shape, decodes them in parallel, and predicts them together. It emits the predictions in the
// order in which the samples were added. Each call of a Model has its own.
type batcher struct {
	model *Model
	topK  int // 0 is all classes
	emit  func([]Prediction) error

	network *inference.Predictor // for samples of shape
	shape   []int
	pending []samples.Sample
	x       []float32 // input buffer, reused
}

// add adds a sample to the batch. The batch is flushed first if the sample has another shape, and afterwards if it is full.
func (b *batcher) add(ctx context.Context, s samples.Sample) (err error) {
	if s.Decode == nil && len(b.pending) == 0 { // it has nothing to wait for
		return b.emit([]Prediction{predictionOf(s)})
	}
	if s.Decode != nil && (b.network == nil || !slices.Equal(s.Shape, b.shape)) {
		if err := b.flush(ctx); err != nil {
			return err
		}
		if b.network, err = b.model.networkFor(s.Shape); err != nil {
			return fmt.Errorf("%s%w", samples.Sample{File: s.File, Whole: true}.Prefix(), err)
		}
		b.shape = s.Shape
	}
	if b.pending = append(b.pending, s); len(b.pending) == b.network.BatchSize() {
		return b.flush(ctx)
	}
	return nil
}

// flush predicts the pending samples and emits the predictions.
func (b *batcher) flush(ctx context.Context) error {
	if len(b.pending) == 0 {
		return nil
	}
	if b.network.Whole().Kind == recipe.Entities {
		return b.flushTexts(ctx)
	}
	batch, x, err := b.decode(ctx)
	if err != nil {
		return err
	}
	pending := b.pending
	b.pending = b.pending[:0]
	y, err := b.network.Predict(ctx, x)
	if err != nil {
		return err
	}
	steps := b.model.preprocess()
	width, names := b.network.Model.OutputLen(), steps.TargetNames()
	if len(names) != width || b.network.Whole().Classes() > 0 { // they name a column of classes
		names = nil
	}
	for i := range batch {
		if pending[i].Decode != nil && batch[i].Err == nil {
			b.postprocess(&batch[i], y[:width:width], names)
			y = y[width:]
		}
	}
	return b.emit(batch)
}

// decode returns a Prediction without results for each pending sample, and the inputs of the valid ones.
func (b *batcher) decode(ctx context.Context) (batch []Prediction, valid []float32, err error) {
	width := b.network.Model.InputLen()
	b.x = slices.Grow(b.x[:0], len(b.pending)*width)[:len(b.pending)*width]
	batch = make([]Prediction, len(b.pending))
	g, ctx := errgroup.WithContext(ctx)
	var taken atomic.Int64
	for range min(runtime.GOMAXPROCS(0), len(batch)) {
		g.Go(func() error {
			for i := int(taken.Add(1)) - 1; i < len(batch) && ctx.Err() == nil; i = int(taken.Add(1)) - 1 {
				b.decodeSample(&b.pending[i], &batch[i], b.x[i*width:(i+1)*width])
			}
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, nil, err
	}
	valid = b.x[:0]
	for i := range batch {
		if b.pending[i].Decode != nil && batch[i].Err == nil {
			valid = append(valid, b.x[i*width:(i+1)*width]...)
		}
	}
	return batch, valid, nil
}

// predictionOf returns the Prediction of a sample, without results.
func predictionOf(s samples.Sample) Prediction {
	return Prediction{File: s.File, Index: s.Index, Line: s.Line, Kept: s.Kept, Err: s.Err}
}

func (b *batcher) decodeSample(s *samples.Sample, p *Prediction, x []float32) {
	*p = predictionOf(*s)
	if s.Decode == nil {
		return
	}
	var rejected error
	err := s.Decode(x, func(w dataset.Warning) {
		if w.Kind == dataset.MissingValue && b.model.options.Missing == "error" && rejected == nil {
			rejected = fmt.Errorf("column %s: %w", w.Column, column.ErrMissing)
		}
		p.Causes, p.Warnings = append(p.Causes, w), append(p.Warnings, s.Prefix()+w.String())
	})
	if err = cmp.Or(err, rejected); err == nil {
		err = b.network.Model.CheckInput(x)
	}
	if err != nil {
		p.Err, p.Causes, p.Warnings = fmt.Errorf("%s%w", s.Prefix(), err), nil, nil
	}
}

// postprocess sets the results of p from the network's output y, which it converts in place to the units of the targets. names
// are those of the values of a single output.
func (b *batcher) postprocess(p *Prediction, y []float32, names []string) {
	outputs := b.network.Outputs()
	if outputs == nil {
		b.model.pre.Restore(y)
		p.Output = b.output(b.network.Whole(), y, names)
		return
	}
	p.Values = y
	for _, o := range outputs {
		b.model.pre.RestoreLabel(o.Label.Name, o.Of(y))
		p.Outputs = append(p.Outputs, b.output(o, y, nil))
	}
}

// output returns the result of one output layer.
func (b *batcher) output(o recipe.Output, y []float32, names []string) Output {
	o.Decision.Threshold = b.model.options.Threshold
	answer := o.Decode(y, cmp.Or(b.topK, math.MaxInt))
	return Output{
		Layer: o.Name, Values: o.Of(y), Names: names,
		Classes: named(answer.Classes, o.Label.ClassNames),
		Labels:  named(answer.Labels, names),
		Steps:   named(answer.Steps, o.Label.ClassNames),
	}
}

func named(choices []recipe.Choice, names []string) []Class {
	if choices == nil {
		return nil
	}
	classes := make([]Class, 0, len(choices))
	for _, c := range choices {
		class := Class{ID: c.Class, Probability: c.Probability}
		if c.Class < len(names) {
			class.Name = names[c.Class]
		}
		classes = append(classes, class)
	}
	return classes
}
