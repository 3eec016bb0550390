package samples

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/train"
)

// FindIDs reads the fields of some samples from the table of a task, as [dataset.FieldsOf] does.
type FindIDs func(ctx context.Context, t *train.Task, d dataset.Dataset, samples []int, columns []string) (
	[][]string, error)

// smallTable is the number of training rows up to which reading a local table again takes about a second.
const smallTable = 1 << 20

// ShowIDs makes the Recorder show the IDs of a table's rows, of which the samples have only hashes. That reads the
// table again, so a large or remote one is read only when watched reports true. Call it before Watch.
func (r *Recorder) ShowIDs(find FindIDs, watched func() bool) { r.findIDs, r.watched = find, watched }

// addIDs puts the IDs into the previews of the panel. It tries that once, and leaves the hashed IDs if it fails.
func (r *Recorder) addIDs(ctx context.Context) {
	p := r.panel
	steps := p.data.Info().Preprocess
	if r.findIDs == nil || p.askedIDs || steps == nil || steps.Table == nil {
		return
	}
	columns := tabular.HashedColumns(steps.Table)
	isCheap := p.task.Train.Len() <= smallTable && !urls.IsBucket(dataset.Describe(p.task.Job.Data).Path)
	if len(columns) == 0 || !isCheap && !r.watched() {
		return
	}
	p.askedIDs = true
	ctx, cancel := context.WithTimeout(ctx, modelTimeout/2) // the predictions need time too
	defer cancel()
	fields, err := r.findIDs(ctx, p.task, p.data, p.shown, columns)
	if err == nil {
		err = p.setIDs(ctx, fields)
	}
	if err != nil { // the samples may have come from a cache whose table is gone
		r.log.Debug("the example predictions lack the IDs of their rows", "error", err)
	}
}

// setIDs rewrites the previews. fields has those of [tabular.HashedColumns] for each shown sample.
func (p *panel) setIDs(ctx context.Context, fields [][]string) error {
	info := p.data.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	previews := slices.Clone(p.previews)
	for k, ids := range fields {
		if _, err := dataset.ReadContext(ctx, p.data, p.shown[k], x, y); err != nil {
			return err
		}
		previews[k].Text = row(tabular.CellsWithIDs(info.Preprocess.Table, x, ids))
	}
	p.previews = previews
	return nil
}
