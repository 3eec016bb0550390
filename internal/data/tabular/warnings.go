package tabular

import (
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
)

// rowWarning is a warning of the encoder, with the number of its kind in its column.
type rowWarning struct {
	column.Warning
	row, n int
}

// warnings holds the first warning, in file order, of each kind in each column.
type warnings []rowWarning

func (all *warnings) add(w rowWarning) {
	i := slices.IndexFunc(*all, func(o rowWarning) bool { return o.Kind == w.Kind && o.Column == w.Column })
	if i < 0 {
		*all = append(*all, w)
		return
	}
	first := &(*all)[i]
	if first.n += w.n; w.row < first.row {
		first.Warning, first.row = w.Warning, w.row
	}
}

// report logs the warnings in file order.
func (r *Fitted) report(all warnings) {
	slices.SortStableFunc(all, func(a, b rowWarning) int { return a.row - b.row })
	remedy := ""
	if r.Given.Features != nil && !r.Given.Evaluation {
		remedy = "; to learn them, use weights: {from: RUN, refit: true, skip_mismatch: true}, which initializes the first layer randomly"
	}
	for _, w := range all {
		switch {
		case w.Kind == column.UnseenCategory:
			r.log.Warn("column %s: categories not seen in training (%d, such as %q in %s) are encoded as all zeros%s", w.Column, w.n, w.Value, r.Where(w.row), remedy)
		case r.InFirstFile(w.row):
			r.log.Warn("%s (%s; such rows: %d)", w.Warning, r.Where(w.row), w.n)
		default:
			r.log.Warn("%s (%s; such rows: %d)", w.Warning, r.Origin(w.row), w.n)
		}
	}
}
