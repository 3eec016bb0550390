package table

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file keeps the rule numerics.ParquetAsLines, for the runs that began with it.

// faultAsLine returns why row i of a block would be malformed as a line of text, errEmptyRow if that line would be
// skipped, or nil. Unless odd is set, no row is malformed. t is only a buffer.
func (t *Table) faultAsLine(columns []*columnar.Builder, i int, odd bool) (fault, err error) {
	hasContent := func(c *columnar.Builder) bool { return !mayBeSkipped(c.Field(i)) }
	if !odd && slices.ContainsFunc(columns, hasContent) {
		return nil, nil
	}
	switch f, err := t.scanRow(columns, i); {
	case err != nil || f.starts != nil:
		return nil, err
	case f.broken != nil:
		return f.broken[0].Err, nil
	}
	return errEmptyRow, nil
}

// scanRow makes row i of a block the text of t, and scans it. It does not copy a row that is too long, since each row
// may refer to the same long values.
func (t *Table) scanRow(columns []*columnar.Builder, i int) (found, error) {
	size := len(columns) - 1 // the separators
	for _, c := range columns {
		size += len(c.Field(i))
	}
	if size > MaxRow {
		return found{broken: []Broken{{Err: longRow(size)}}}, nil
	}
	row := cells{text: t.text[:0]}
	for _, c := range columns {
		row.add(c.Field(i))
	}
	row.endRow()
	t.text = row.text
	if row.err != nil {
		return found{}, row.err
	}
	return t.scanPart(0, len(t.text)), nil
}
