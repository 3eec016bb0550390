package infer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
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
	if b.network == nil || !slices.Equal(s.Shape, b.shape) {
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
	batch, x, err := b.decode(ctx)
	if err != nil {
		return err
	}
	b.pending = b.pending[:0]
	y, err := b.network.Predict(ctx, x)
	if err != nil {
		return err
	}
	width := b.network.Model.OutputLen()
	for i := range batch {
		if batch[i].Err == nil {
			b.postprocess(&batch[i], y[:width:width])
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
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, s := range b.pending {
		g.Go(func() error {
			batch[i] = b.decodeSample(s, b.x[i*width:(i+1)*width])
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, nil, err
	}
	valid = b.x[:0]
	for i, p := range batch {
		if p.Err == nil {
			valid = append(valid, b.x[i*width:(i+1)*width]...)
		}
	}
	return batch, valid, nil
}

func (b *batcher) decodeSample(s samples.Sample, x []float32) Prediction {
	p := Prediction{File: s.File, Index: s.Index}
	warnings, err := s.Decode(x)
	if err == nil {
		err = b.network.Model.CheckInput(x)
	}
	if err != nil {
		p.Err = fmt.Errorf("%s%w", s.Prefix(), err)
		return p
	}
	if !b.model.pre.Known(x) {
		warnings = []string{"all words are out of vocabulary"}
	}
	for _, w := range warnings {
		p.Warnings = append(p.Warnings, s.Prefix()+w)
	}
	return p
}

// postprocess sets the results of p from the network's output y, which it converts in place to the units of the targets.
func (b *batcher) postprocess(p *Prediction, y []float32) {
	n, pre, k := b.network, b.model.pre, cmp.Or(b.topK, math.MaxInt)
	if n.Outputs() == nil {
		pre.Restore(y)
	}
	for _, o := range n.Outputs() {
		pre.RestoreLabel(o.Label.Name, o.Of(y))
		p.Outputs = append(p.Outputs, Output{o.Name, o.Of(y), named(o.Choices(y, k), o.Label.ClassNames), named(o.Steps(y), o.Label.ClassNames)})
	}
	p.Output = Output{"", y, named(n.Choices(y, k), b.model.ClassNames), named(n.Steps(y), b.model.ClassNames)}
}

func named(choices []inference.Choice, names []string) (classes []Class) {
	for _, c := range choices {
		class := Class{ID: c.Class, Probability: c.Probability}
		if c.Class < len(names) {
			class.Name = names[c.Class]
		}
		classes = append(classes, class)
	}
	return classes
}
