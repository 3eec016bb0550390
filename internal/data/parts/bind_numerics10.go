package parts

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file keeps the rule numerics.SeparateCatalogs, for the jobs that name it.

// joinSeparately is like join.
func (t *Table) joinSeparately(layouts []*source.Layout) error {
	var keys []string
	if t.options.Partitions {
		keys = t.Partitions
	}
	var columns [][]string
	for _, l := range layouts {
		columns = append(columns, l.Stored)
		for _, key := range l.Keys {
			if !slices.Contains(keys, key) {
				keys = append(slices.Clip(keys), key)
			}
		}
	}
	columns, err := t.selectParts(columns)
	if err == nil {
		t.joinColumns(keys, columns)
	}
	return err
}

// selectParts takes the columns of each part, and returns an error if the parts are different tables. It drops the test
// parts if they lack a column that all training parts have, since those of competitions have no labels. It returns the
// columns of the remaining parts.
func (t *Table) selectParts(ofParts [][]string) ([][]string, error) {
	first := -1
	var inAll []string // of the training parts
	for i, p := range t.Parts {
		switch {
		case p.Split != split.Train || !p.hasRows():
		case first < 0:
			first, inAll = i, slices.DeleteFunc(slices.Clone(ofParts[i]), func(name string) bool { return name == "" })
		default:
			inAll = slices.DeleteFunc(inAll, func(name string) bool { return !slices.Contains(ofParts[i], name) })
		}
	}
	dropsTest := false
	for i, p := range t.Parts {
		if first < 0 || !p.hasRows() {
			continue
		}
		at := slices.IndexFunc(inAll, func(name string) bool { return !slices.Contains(ofParts[i], name) })
		switch {
		case p.Split == split.Test && at >= 0 && !dropsTest:
			dropsTest = true
			t.Notes.Warn("the test files are not used: %s lacks column %s", p.Name, inAll[at])
		case p.Split != split.Test && !source.ShareMostColumns(ofParts[first], ofParts[i]):
			const text = "%s has the columns %s, but %s has the columns %s (the files of a table must share most of them)"
			own, others := diag.List(ofParts[i]), diag.List(ofParts[first])
			return nil, fmt.Errorf(text, t.pathOf(&p), own, t.Parts[first].Name, others)
		}
	}
	for i, p := range slices.Backward(slices.Clone(t.Parts)) {
		if dropsTest && p.Split == split.Test {
			t.Parts, ofParts = slices.Delete(t.Parts, i, i+1), slices.Delete(ofParts, i, i+1)
		}
	}
	return ofParts, nil
}

// joinColumns sets the columns from those of each part. A part may lack some, which are then missing in its rows.
func (t *Table) joinColumns(keys []string, ofParts [][]string) {
	for i, columns := range ofParts {
		if !t.Parts[i].hasRows() {
			ofParts[i] = nil
			continue
		}
		for _, name := range columns {
			if !slices.Contains(t.Columns, name) {
				t.Columns = append(t.Columns, name)
			}
		}
	}
	const index = "" // of pandas, which stores it only in the parts where it is not a range
	for _, name := range slices.Clone(t.Columns) {
		lacks := func(columns []string) bool { return columns != nil && !slices.Contains(columns, name) }
		switch i := slices.IndexFunc(ofParts, lacks); {
		case i < 0 || slices.Contains(keys, name):
		case name == index:
			t.Columns = slices.DeleteFunc(t.Columns, func(c string) bool { return c == index })
		default:
			t.Notes.Warn("column %s is missing in the rows of some parts, such as %s", name, t.Parts[i].Name)
		}
	}
	isColumn := func(key string) bool { return slices.Contains(t.Columns, key) }
	t.Columns = append(slices.DeleteFunc(slices.Clone(keys), isColumn), t.Columns...)
}
