package infer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// predictRows is samples.Reader.Process. A small network predicts the rows on the thread that has just encoded them.
// A large one gets them like other samples, since it divides each batch among as many threads as memory allows.
func (b *batcher) predictRows(ctx context.Context, rows *samples.Rows) (deliver func() error, err error) {
	network, err := b.model.networkFor(rows.Shape)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", rows.File, err)
	}
	if !network.IsSmall() {
		add := func(s samples.Sample) error { return b.add(ctx, s) }
		return func() error { return rows.Each(add) }, nil
	}
	memory := b.memoryFor(len(rows.List), network.Whole().Classes())
	batch := memory.predictions
	x := b.admitRows(batch, network, rows)
	y, err := network.PredictValid(ctx, x, 1)
	if err != nil {
		return nil, err
	}
	results := b.model.newResultReader(network, y, b.topK)
	results.classes = memory.classes
	for i := range batch {
		if rows.List[i].Encoded && batch[i].Err == nil {
			results.next(&batch[i])
		}
	}
	return func() error {
		if err := b.flush(ctx); err != nil {
			return err
		}
		if b.reuse {
			defer spareBatches.Put(memory)
		}
		return b.emit(batch)
	}, nil
}

// batchMemory is most of the memory of a batch.
type batchMemory struct {
	predictions []Prediction
	classes     []Class
}

var spareBatches = sync.Pool{New: func() any { return new(batchMemory) }}

// memoryFor returns so many empty predictions, and room for the classes of each.
func (b *batcher) memoryFor(rows, classes int) *batchMemory {
	m, n := spareBatches.Get().(*batchMemory), rows*min(classes, cmp.Or(b.topK, classes))
	m.predictions = append(m.predictions[:0], make([]Prediction, rows)...)
	m.classes = slices.Grow(m.classes[:0], n)[:n]
	return m
}

// admitRows sets all but the results of each row's prediction. It moves the valid inputs to the start of rows.X, and
// returns them.
func (b *batcher) admitRows(batch []Prediction, network *inference.Predictor, rows *samples.Rows) []float32 {
	valid, rest, width := rows.X[:0], rows.X, network.Model.InputLen()
	for i := range batch {
		p, row := &batch[i], &rows.List[i]
		p.File, p.Index, p.Line, p.Kept, p.Err = rows.File, row.Index, row.Line, row.Kept, row.Err
		if !row.Encoded {
			continue
		}
		x := rest[:width]
		rest = rest[width:]
		if err := network.Model.CheckInput(x); err != nil || row.Warnings != nil {
			b.model.judge(p, samples.Sample{File: p.File, Line: p.Line}.Prefix(), row.Warnings, err)
		}
		if p.Err == nil {
			valid = append(valid, x...)
		}
	}
	return valid
}
