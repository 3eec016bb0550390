package run

import (
	"context"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// TrainedOn returns the indices of the samples of d on which the run at source, or a run before it, was trained. These
// are the samples that [Loader.Begin] leaves out of a validation set.
//
// It returns none if source is not a run, or if the records of that run are unknown, of which Begin warns. It
// also returns none if the records of d are too many to list.
func (l Loader) TrainedOn(ctx context.Context, source string, d dataset.Dataset) ([]int, error) {
	found, findErr := l.find(source)
	if findErr != nil || !found.IsRun() || supply.Of(d).Spans != nil {
		return nil, nil
	}
	known, ledgerErr := l.ledgerOf(ctx, found, nil)
	if ledgerErr != nil {
		return nil, ctx.Err()
	}
	records, err := dataset.KeysOf(ctx, d)
	if err != nil {
		return nil, err
	}
	return known.Trained(records), nil
}
