package infer

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/recipe"
)

// batcher collects samples of one shape, decodes them in parallel, and predicts them together. It emits the predictions in the
// order in which the samples were added. Each call of a Model has its own.
type batcher struct {
	model *Model
	topK  int  // 0 is all classes
	reuse bool // as FileOptions.ReuseBatches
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
	y, err := b.network.PredictValid(ctx, x, runtime.GOMAXPROCS(0))
	if err != nil {
		return err
	}
	results := b.model.newResultReader(b.network, y, b.topK)
	for i := range batch {
		if pending[i].Decode != nil && batch[i].Err == nil {
			results.next(&batch[i])
		}
	}
	return b.emit(batch)
}

// decode returns a Prediction without results for each pending sample, and the inputs of the valid ones.
func (b *batcher) decode(ctx context.Context) (batch []Prediction, valid []float32, err error) {
	width := b.network.Model.InputLen()
	b.x = slices.Grow(b.x[:0], len(b.pending)*width)[:len(b.pending)*width]
	batch = make([]Prediction, len(b.pending))
	var taken atomic.Int64
	err = parallel.Workers(ctx, min(runtime.GOMAXPROCS(0), len(batch)), func(ctx context.Context, _ int) error {
		for i := int(taken.Add(1)) - 1; i < len(batch) && ctx.Err() == nil; i = int(taken.Add(1)) - 1 {
			b.decodeSample(&b.pending[i], &batch[i], b.x[i*width:(i+1)*width])
		}
		return ctx.Err()
	})
	if err != nil {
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
	var warnings []column.Warning
	err := s.Decode(x, func(w column.Warning) { warnings = append(warnings, w) })
	if err == nil {
		err = b.network.Model.CheckInput(x)
	}
	if err != nil || warnings != nil {
		b.model.judge(p, s.Prefix(), warnings, err)
	}
}

// judge sets the error of a prediction, or else its warnings. prefix is the origin of the sample.
func (m *Model) judge(p *Prediction, prefix string, warnings []column.Warning, err error) {
	for _, w := range warnings {
		if err == nil && w.Kind == column.MissingValue && m.options.Missing == "error" {
			err = fmt.Errorf("column %s: %w", w.Column, column.ErrMissing)
		}
	}
	if err != nil {
		p.Err = fmt.Errorf("%s%w", prefix, err)
		return
	}
	p.Causes = warnings
	for _, w := range warnings {
		p.Warnings = append(p.Warnings, prefix+w.String())
	}
}
