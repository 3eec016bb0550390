package table

import (
	"slices"
	"sort"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file holds the rows of a table that is stored by column, as a Parquet file is. They are valid, malformed or
// empty by the same rules as the lines of a text.

// Block returns the block that has row i, or nil if the table is not stored by column.
func (t *Table) Block(i int) *columnar.Block {
	if t.blocks == nil {
		return nil
	}
	return &t.blocks[sort.Search(len(t.blocks)-1, func(k int) bool { return t.blocks[k+1].First > i })]
}

// mayBeSkipped reports whether a row is skipped if it has only such fields.
func mayBeSkipped(field []byte) bool { return isEmpty(field) || isRule(field) }

// mayBeMalformed reports whether a field can make a row of so many columns malformed.
func mayBeMalformed(field []byte, width int) bool {
	return 2*len(field)+4 > MaxRow/width || !isText(field)
}

// isWord reports whether a field is a few printable ASCII characters that end with a letter or a digit. Neither
// mayBeSkipped nor mayBeMalformed is true of it.
func isWord(field []byte, width int) bool {
	for _, c := range field {
		if c-' ' > '~'-' ' {
			return false
		}
	}
	n := len(field)
	return n > 0 && int64(2*n+4)*int64(width) <= MaxRow && (field[n-1]-'0' <= 9 || (field[n-1]|0x20)-'a' < 26)
}

// dropInvalid removes the malformed and the empty rows of a block, which follows first valid rows. Unless odd is set,
// no row is malformed. Unless wanted is nil, the rows whose lines it rejects are removed too.
func (t *Table) dropInvalid(columns []*columnar.Builder, first, rows int, odd bool, wanted func(line int) bool) error {
	var valid []int
	asText := Table{format: cellFormat, width: t.width}
	for i := range rows {
		if before := first + len(valid); wanted != nil && !wanted(t.before+before+len(t.dropped)+1) {
			t.dropped = append(t.dropped, uint32(before))
			continue
		}
		hasContent := func(c *columnar.Builder) bool { return !mayBeSkipped(c.Field(i)) }
		if !odd && slices.ContainsFunc(columns, hasContent) {
			valid = append(valid, i)
			continue
		}
		before := first + len(valid)
		f, err := asText.scanRow(columns, i)
		if err != nil {
			return err
		}
		if f.starts != nil {
			valid = append(valid, i)
			continue
		}
		t.dropped = append(t.dropped, uint32(before))
		if f.broken == nil {
			continue
		}
		if t.listAll || len(t.broken) < maxBroken {
			line := t.before + before + len(t.dropped)
			t.broken = append(t.broken, Broken{Number: before + len(t.gaps), Line: line, Err: f.broken[0].Err})
		}
		t.gaps = append(t.gaps, uint32(before))
	}
	for _, c := range columns {
		c.Keep(valid)
	}
	return nil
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

// warnGarbledBlock is warnGarbled for a table that is stored by column. It searches the first rows.
func (t *Table) warnGarbledBlock() {
	const mostRows = columnar.MaxRows
	suspect := slices.ContainsFunc(t.columns, func(name string) bool { return hasGarbled([]byte(name)) })
	for _, b := range t.blocks {
		for i := 0; i < len(b.Chunks) && b.First < mostRows && !suspect; i++ {
			suspect = hasGarbled(b.Chunks[i].Text())
		}
	}
	if !suspect {
		return
	}
	asText := Table{columns: t.columns, format: cellFormat, width: t.width}
	var out cells
	var fields [][]byte
	for i, line := 0, 1; i < min(t.Len(), mostRows) && len(out.text) < garbledBytes && out.err == nil; i++ {
		for ; line < t.Line(i); line++ {
			out.endRow()
		}
		fields = t.blockRow(i, fields)
		asText.starts = append(asText.starts, int64(len(out.text)))
		out.addRow(fields)
		line++
	}
	asText.text = out.text
	asText.warnGarbled()
	t.notes = append(t.notes, asText.notes...)
}

// blockRow is Row for a table that is stored by column.
func (t *Table) blockRow(i int, dst [][]byte) [][]byte {
	b := t.Block(i)
	dst = dst[:0]
	for k := range b.Chunks {
		dst = append(dst, b.Chunks[k].Field(i-b.First))
	}
	return dst
}

// countUpTo returns how many of the sorted numbers are at most i.
func countUpTo(sorted []uint32, i int) int {
	return sort.Search(len(sorted), func(k int) bool { return int(sorted[k]) > i })
}
