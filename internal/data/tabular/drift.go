package tabular

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
)

// Drift finds the changes of a table that no single field shows: a column that had gaps is now empty, or its numbers
// have shrunk, as from cents to euros, but are within the old range. It holds only counts, so the order of the
// rows and their division into batches do not matter. The zero value has no rows.
type Drift struct {
	Rows     int            `json:"rows"`
	Features []FeatureDrift `json:"features"` // one for each of Transform.IDLists, IDs and Columns, in this order
}

// FeatureDrift describes the values of one feature.
type FeatureDrift struct {
	Empty   int `json:"empty,omitempty"`   // rows without a value, counted only until one has a value
	Numbers int `json:"numbers,omitempty"` // values other than 0, including imputed ones
	Small   int `json:"small,omitempty"`   // those of them that are nearer to 0 than a tenth of the median in training
}

// fewestValues is the number of values, found or expected, that a warning needs. Fewer may be unusual by chance.
const fewestValues = 50

// Add adds other rows, which were encoded with the same transform.
func (d *Drift) Add(o Drift) {
	d.Rows += o.Rows
	d.grow(len(o.Features))
	for k, f := range o.Features {
		d.Features[k].Empty += f.Empty
		d.Features[k].Numbers += f.Numbers
		d.Features[k].Small += f.Small
	}
}

func (d *Drift) grow(features int) {
	d.Features = append(d.Features, make([]FeatureDrift, max(0, features-len(d.Features)))...)
}

// Warnings returns a warning for each changed column. t has encoded the rows.
func (d *Drift) Warnings(t *Transform) (all []column.Warning) {
	add := func(name string, w *column.Warning) {
		if w != nil {
			w.Column = name
			all = append(all, *w)
		}
	}
	lists := len(t.IDLists)
	d.grow(lists + len(t.IDs) + len(t.Columns))
	for k, c := range t.IDLists {
		if c.Gaps > 0 { // otherwise each row has its warning
			add(c.Name, d.Features[k].checkGaps(d.Rows, c.Gaps))
		}
	}
	for k, c := range t.IDs {
		add(c.Name, d.Features[lists+k].checkGaps(d.Rows, c.Gaps))
	}
	for k, c := range t.Columns {
		f := d.Features[lists+len(t.IDs)+k]
		add(c.Name, cmp.Or(f.checkGaps(d.Rows, c.Gaps), f.checkScale(&c)))
	}
	return slices.Compact(all) // once for all parts of a date
}

// checkGaps returns a warning if no row has a value, although many should. gaps is the share in training.
func (f FeatureDrift) checkGaps(rows int, gaps float64) *column.Warning {
	if f.Empty < rows || float64(rows)*(1-gaps) < fewestValues {
		return nil
	}
	const text = "the value is missing in all %d rows, but only in %.3g%% of the training rows"
	return warning(column.EmptyColumn, text, rows, 100*gaps)
}

// checkScale returns a warning if three quarters of the numbers are small. In training, at most half of them were.
// Imputed values look like others once they are encoded, so their share is taken from training, up to a third.
func (f FeatureDrift) checkScale(c *Column) *column.Warning {
	if c.Seen == nil || f.Small < fewestValues || float64(f.Small) < 0.75*float64(f.Numbers)*(1-min(c.Gaps, 1.0/3)) {
		return nil
	}
	const text = "the scale has changed: %d of %d nonzero values are less than a tenth of %.6g, " +
		"the median of the training rows (check their unit)"
	return warning(column.SmallerScale, text, f.Small, f.Numbers, c.Seen.Median)
}

// A watcher adds the rows of a batchEncoder to a Drift.
type watcher struct {
	*Drift
	encoder *batchEncoder
	empty   []gapWatch // the features that had gaps in training, and have had no value so far
	scales  []scaleWatch
}

type gapWatch struct {
	feature, column int // indices in Drift.Features and in a batch
	lacks           func(field []byte) bool
}

// A scaleWatch holds encoded values of a numeric feature.
type scaleWatch struct {
	feature   int
	zero      float32
	low, high float32 // the small values lie between these
}

func newWatcher(e *batchEncoder, d *Drift) *watcher {
	lists := len(e.IDLists)
	d.grow(lists + len(e.IDs) + len(e.Columns))
	w := &watcher{Drift: d, encoder: e}
	for k, at := range e.listPlaces() {
		w.empty = append(w.empty, gapWatch{k, e.inBatch(at), e.IDLists[k].lacks})
	}
	for k, at := range e.idPlaces() {
		if c := &e.IDs[k]; c.Gaps > 0 {
			w.empty = append(w.empty, gapWatch{lists + k, e.inBatch(at), c.lacks})
		}
	}
	for k := range e.Columns {
		c, feature := &e.Columns[k], lists+len(e.IDs)+k
		if c.Read != nil && c.Gaps > 0 {
			w.empty = append(w.empty, gapWatch{feature, e.inBatch(e.places[k]), c.lacks})
		}
		if s, ok := c.watchScale(feature); ok {
			w.scales = append(w.scales, s)
		}
	}
	return w
}

// watchScale returns the watch of a feature. ok is false if it has no scale, or cannot encode small numbers.
func (c *Column) watchScale(feature int) (s scaleWatch, ok bool) {
	if c.Read == nil || c.Seen == nil || c.Seen.Median == 0 || !c.isAmount() {
		return s, false
	}
	ok = true
	encode := func(v float64) float32 {
		x, err := c.normalized(v, nil)
		ok = ok && err == nil
		return x
	}
	tenth := math.Abs(c.Seen.Median) / 10
	s = scaleWatch{feature, encode(0), encode(-tenth), encode(tenth)}
	return s, ok
}

// add adds row i of the batch, whose compact form is x.
func (w *watcher) add(i int, x []float32) {
	w.Rows++
	columns := w.encoder.batch.Columns
	w.empty = slices.DeleteFunc(w.empty, func(g gapWatch) bool { return !g.lacks(columns[g.column].Field(i)) })
	for _, g := range w.empty {
		w.Features[g.feature].Empty++
	}
	x = x[len(x)-len(w.Features):]
	for _, s := range w.scales {
		if v, f := x[s.feature], &w.Features[s.feature]; v != s.zero {
			f.Numbers++
			if s.low < v && v < s.high {
				f.Small++
			}
		}
	}
}

// addGapShares records how many of the training rows lack each feature.
func (r *Fitted) addGapShares(ctx context.Context, t *Transform, rows []int) error {
	if numerics.NoGapShares.In(r.Numerics) {
		return nil
	}
	for k := range t.Columns {
		c := &t.Columns[k]
		s := &r.surveys[r.header.Find(c.Name)]
		gaps := s.Missing.N
		if len(c.Names) > 0 && !c.Read.Marks {
			gaps = s.Blank.N
		}
		c.Gaps = float64(gaps) / float64(s.Rows)
	}
	return r.describeIDs(ctx, t, rows)
}
