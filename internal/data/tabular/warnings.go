package tabular

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// Warnings collects the warnings of the encoder, with one [Tally] for each kind in each column. The result does not
// depend on the order in which rows are added.
type Warnings map[Subject]Tally

// A Subject is what the warnings of one [Tally] have in common.
type Subject struct {
	Kind   column.WarningKind
	Column string
}

// A Tally is the first warning on a subject, in file order, and the number of such warnings.
type Tally struct {
	column.Warning
	Row   int // of the first warning
	Order int // of that warning among those of its row
	Count int
}

// Subject returns the kind and the column of the warnings.
func (t Tally) Subject() Subject { return Subject{t.Kind, t.Column} }

// Add counts the warnings of a row.
func (all Warnings) Add(row int, found []column.Warning) {
	for order, w := range found {
		all.Merge(Tally{Warning: w, Row: row, Order: order, Count: 1})
	}
}

// Merge adds the tallies of other rows.
func (all Warnings) Merge(tallies ...Tally) {
	for _, t := range tallies {
		first, seen := all[t.Subject()]
		count := first.Count + t.Count
		if !seen || t.Row < first.Row {
			first = t
		}
		first.Count = count
		all[t.Subject()] = first
	}
}

// List returns the tallies in file order.
func (all Warnings) List() []Tally {
	return slices.SortedFunc(maps.Values(all), func(a, b Tally) int { return cmp.Or(a.Row-b.Row, a.Order-b.Order) })
}

// RowNames names the rows of a table in messages, as source.Records does.
type RowNames interface {
	Where(row int) string
	Origin(row int) string
	InFirstFile(row int) bool
}

// Refit is the remedy for categories that the initial weights of a run have not seen.
const Refit = "; to learn them, use weights: {from: RUN, refit: true, skip_mismatch: true}, " +
	"which initializes the first layer randomly"

// Note returns the warning for the user. remedy ends a warning of unseen categories, and may be empty.
func (t Tally) Note(rows RowNames, remedy string) diag.Note {
	note := noteOn(t.Warning)
	switch {
	case t.Kind == column.UnseenCategory:
		const text = "column %s: categories not seen in training (%d, such as %q in %s) are encoded as all zeros%s"
		note.Text = fmt.Sprintf(text, t.Column, t.Count, t.Value, rows.Where(t.Row), remedy)
	case rows.InFirstFile(t.Row):
		note.Text = fmt.Sprintf("%s (%s; such rows: %d)", t.Warning, rows.Where(t.Row), t.Count)
	default:
		note.Text = fmt.Sprintf("%s (%s; such rows: %d)", t.Warning, rows.Origin(t.Row), t.Count)
	}
	return note
}

// Notes returns [Drift.Warnings] as notes for the user.
func (d *Drift) Notes(t *Transform) (all []diag.Note) {
	for _, w := range d.Warnings(t) {
		all = append(all, noteOn(w))
	}
	return all
}

func noteOn(w column.Warning) diag.Note {
	return diag.Note{Warning: true, Topic: fmt.Sprint("values ", w.Kind), Text: w.String()}
}

// report logs the warnings in file order, and then the drift from the given features, if any.
func (r *Fitted) report(found Warnings, drift *Drift) {
	remedy := ""
	if r.Given.Features != nil && !r.Given.Evaluation {
		remedy = Refit
	}
	for _, t := range found.List() {
		note := t.Note(r.Records, remedy)
		if r.Given.Features == nil && t.IsUsual(len(r.Test)) {
			r.log.Detail("%s", note.Text)
		} else {
			*r.log = append(*r.log, note)
		}
	}
	if r.Given.Features != nil {
		*r.log = append(*r.log, drift.Notes(r.Given.Features)...)
	}
}

// IsUsual is [IsUsualOddity] for a tally. No split explains a truncated list.
func (t Tally) IsUsual(samples int) bool {
	return t.Kind != column.TruncatedList && IsUsualOddity(t.Count, samples)
}

// IsUsualOddity reports whether so few test samples have values that the training samples lack that the split alone
// may explain it.
func IsUsualOddity(odd, samples int) bool { return 20*odd <= samples }
