// Package ledger records which records a model was trained on, in its own run and in the runs that it started from, so that none of them
// is scored as held out. A run stores its ledger once, beside its checkpoints, with 8 or 16 bytes per record. Exports don't have it.
package ledger

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// A Ledger lists the records of a run.
type Ledger struct {
	Data    string          `json:"data,omitempty"`    // step.DataUse.Fingerprint of the run
	Schemes []record.Scheme `json:"schemes"`           // how the keys were computed; the first scheme is that of Train
	Files   []string        `json:"files,omitempty"`   // of the run's table
	Partial bool            `json:"partial,omitempty"` // the records of some earlier run are unknown
	Source  string          `json:"source,omitempty"`  // the absolute path of the run that this one starts from, if that had other data

	Train     []record.Key `json:"-"` // the training set
	HeldOut   []record.Key `json:"-"` // the validation and test sets
	Inherited []record.Key `json:"-"` // other records, on which earlier runs were trained

	// Spans take the place of Train if the records are too many to list. InheritedSpans are those of earlier runs.
	Spans          []record.Span `json:"spans,omitempty"`
	InheritedSpans []record.Span `json:"inherited_spans,omitempty"`

	Traces record.Traces `json:"-"` // of Train and Inherited; earlier releases stored none
}

// Of returns the ledger of a task that starts from no other run.
func Of(ctx context.Context, t *step.Task) (*Ledger, error) {
	if t.Supply.Spans != nil {
		return ofSpans(ctx, t)
	}
	all, err := dataset.KeysOf(ctx, t.AllData)
	if err != nil {
		return nil, err
	}
	cut := t.Train.Len()
	l := &Ledger{Data: t.DataUse().Fingerprint, Schemes: []record.Scheme{all.Scheme}, Files: all.Files, Train: all.Keys[:cut:cut], HeldOut: all.Keys[cut:]}
	l.Traces = record.TracesOf(all, cut)
	if t.Test == nil {
		return l, nil
	}
	test, err := dataset.KeysOf(ctx, t.Test)
	if err != nil {
		return nil, err
	}
	l.HeldOut = append(l.HeldOut, test.Keys...)
	l.addScheme(test.Scheme)
	return l, nil
}

// ofSpans is Of for data with too many records to list. Its HeldOut has only the validation set.
func ofSpans(ctx context.Context, t *step.Task) (*Ledger, error) {
	l := &Ledger{Data: t.DataUse().Fingerprint, Schemes: []record.Scheme{record.Positions}}
	l.Spans, l.Files = t.Supply.Spans, t.Supply.Files
	if t.HeldOut() == nil {
		return l, nil
	}
	held, err := dataset.KeysOf(ctx, t.HeldOut())
	l.HeldOut = held.Keys
	return l, err
}

func (l *Ledger) addScheme(s record.Scheme) {
	if !slices.Contains(l.Schemes, s) {
		l.Schemes = append(l.Schemes, s)
	}
}

// Inherit adds the trained records of the run that l's run starts from.
func (l *Ledger) Inherit(earlier *Ledger) {
	l.Inherited = without(slices.Concat(earlier.Train, earlier.Inherited), l.Train)
	l.InheritedSpans = record.Merge(earlier.Spans, earlier.InheritedSpans)
	l.Traces.Forms = append(l.Traces.Forms, without(slices.Clone(earlier.Traces.Forms), l.Traces.Forms)...)
	l.Traces.Starts = append(l.Traces.Starts, without(slices.Clone(earlier.Traces.Starts), l.Traces.Starts)...)
	l.Partial = !earlier.Covers(l.Schemes[0])
	for _, s := range earlier.Schemes {
		l.addScheme(s)
	}
}

// Trained returns the indices of those records that the model was trained on.
func (l *Ledger) Trained(records record.List) (indices []int) {
	trained, spans := record.Among(records.Keys, l.Train, l.Inherited), record.Merge(l.Spans, l.InheritedSpans)
	for i, k := range records.Keys {
		if trained[k] || spans.UseOf(&records, i) == record.Trained {
			indices = append(indices, i)
		}
	}
	return indices
}

// MayCoincide reports whether some records may have the keys of the run's training records by chance: they are rows
// whose features repeat in the run's table, and are not just that table. The rows of earlier runs cannot be examined.
func (l *Ledger) MayCoincide(records record.List) bool {
	if records.Scheme.Kind() != "table" || records.Kin.Forms != nil || l.Source != "" || len(l.Inherited) > 0 {
		return false
	}
	if added, removed, _ := l.Compare(&Ledger{Train: records.Keys}); added+removed == 0 {
		return false
	}
	seconds := make([]record.Key, len(records.Keys))
	for i, k := range records.Keys {
		seconds[i] = k.With(1) // see record.Number
	}
	return len(record.Among(seconds, l.Train)) > 0
}

// Uncertain counts the records of which the spans cannot tell whether the model was trained on them. They are in other
// parts, to which its rows may have been copied, or were selected by other conditions.
func (l *Ledger) Uncertain(records record.List) (n int) {
	own, inherited := record.Merge(l.Spans), record.Merge(l.InheritedSpans)
	useIn := func(spans record.Spans, i int) record.Use {
		if len(spans) == 0 {
			return record.Untrained
		}
		return cmp.Or(spans.UseOf(&records, i), record.MaybeTrained)
	}
	for i := 0; records.Scheme == record.Positions && i < len(records.Keys); i++ {
		if max(useIn(own, i), useIn(inherited, i)) == record.MaybeTrained {
			n++
		}
	}
	return n
}

// WhyUncertain explains a result of [Ledger.Uncertain] to the user.
const WhyUncertain = "rows are recognized by their parts, so those that were written to new parts, " +
	"or selected with another where, count as new"

// Related counts the records that the model was not trained on, but that have the input of a training record in another
// form.
func (l *Ledger) Related(records record.List) (n int) {
	related := records.Kin.RelatedTo(l.Traces, l.Train, l.Inherited)
	if related == nil {
		return 0
	}
	for _, i := range l.Trained(records) {
		related[i] = false
	}
	for _, is := range related {
		if is {
			n++
		}
	}
	return n
}

// Covers reports whether Trained finds all trained records of a scheme. It doesn't if the model has seen data of the same kind whose keys
// can't be compared: a table with other features, or another corpus.
func (l *Ledger) Covers(s record.Scheme) bool {
	sameKind := slices.ContainsFunc(l.Schemes, func(known record.Scheme) bool { return known.Kind() == s.Kind() })
	hasSpans := l.Spans != nil || l.InheritedSpans != nil
	if hasSpans && sameKind && (s != record.Positions || len(l.Train)+len(l.Inherited) > 0) { // keys of two kinds
		return false
	}
	return !l.Partial && (!sameKind || slices.Contains(l.Schemes, s))
}

// Compare counts the records that the data of now has gained and lost, and those that remain.
func (l *Ledger) Compare(now *Ledger) (added, removed, kept int) {
	if l.Spans != nil && now.Spans != nil {
		before, after := record.Merge(l.Spans), record.Merge(now.Spans)
		kept, added = after.Compare(before)
		_, removed = before.Compare(after)
		return added, removed, kept
	}
	added = len(without(slices.Concat(now.Train, now.HeldOut), l.Train, l.HeldOut))
	kept = len(now.Train) + len(now.HeldOut) - added
	return added, len(l.Train) + len(l.HeldOut) - kept, kept
}

// Changes describes how the data of a task differs from that of the run in a directory of checkpoints. It returns nil if the records
// are the same, or can't be compared.
func Changes(ctx context.Context, dir string, t *step.Task) (lines []string, err error) {
	was, err := Read(dir)
	if was == nil {
		return nil, err
	}
	now, err := Of(ctx, t)
	if err != nil || now.Schemes[0] != was.Schemes[0] {
		return nil, err
	}
	added, removed, _ := was.Compare(now)
	if added+removed == 0 {
		return nil, nil
	}
	for _, name := range now.Files {
		if !slices.Contains(was.Files, name) {
			lines = append(lines, fmt.Sprintf("data: the file %s is new", name))
		}
	}
	return append(lines, fmt.Sprintf("data: records added: %d, removed: %d", added, removed)), nil
}

// without deletes the keys that are in one of the lists.
func without(keys []record.Key, lists ...[]record.Key) []record.Key {
	found := record.Among(keys, lists...)
	return slices.DeleteFunc(keys, func(k record.Key) bool { return found[k] })
}
