package infer

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// predictRows is samples.Reader.Process. A small network predicts the rows on the thread that has just encoded them.
// A large one gets them one by one like other samples, since it divides each batch among the threads that memory allows.
func (b *batcher) predictRows(ctx context.Context, rows *samples.Rows) (deliver func() error, err error) {
	network, err := b.model.networkFor(rows.Shape)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", rows.File, err)
	}
	if !network.IsSmall() {
		add := func(s samples.Sample) error { return b.add(ctx, s) }
		return func() error { return rows.Each(add) }, nil
	}
	batch, x := b.admitRows(network, rows)
	y, err := network.PredictValid(ctx, x, 1)
	if err != nil {
		return nil, err
	}
	results := b.model.newResultReader(network, y, b.topK)
	for i := range batch {
		if rows.List[i].Encoded && batch[i].Err == nil {
			results.next(&batch[i])
		}
	}
	return func() error {
		if err := b.flush(ctx); err != nil {
			return err
		}
		return b.emit(batch)
	}, nil
}

// admitRows returns a Prediction without results for each row, and the inputs of the valid ones in the memory of rows.X.
func (b *batcher) admitRows(network *inference.Predictor, rows *samples.Rows) (batch []Prediction, valid []float32) {
	batch, valid = make([]Prediction, len(rows.List)), rows.X[:0]
	rest, width := rows.X, network.Model.InputLen()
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
	return batch, valid
}
