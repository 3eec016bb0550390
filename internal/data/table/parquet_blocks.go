package table

import (
	"fmt"
	"slices"
	"sort"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file holds the rows of a table that is stored by column, as a Parquet file is.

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

// dropInvalid removes the malformed and the unwanted rows of the block, which follows first valid rows of t. Unless odd
// is set, no row is malformed.
func (p *parquetFile) dropInvalid(t *Table, first, rows int, odd bool) (err error) {
	var valid []int
	asText := Table{format: cellFormat, width: t.width}
	for i := range rows {
		before := first + len(valid)
		line := t.before + before + len(t.dropped) + 1
		var fault error
		switch {
		case p.wanted != nil && !p.wanted(line):
			fault = errEmptyRow
		case p.asLines:
			if fault, err = asText.faultAsLine(p.builders, i, odd); err != nil {
				return err
			}
		case odd:
			fault = p.faultOf(i)
		}
		if fault == nil {
			valid = append(valid, i)
			continue
		}
		t.dropped = append(t.dropped, uint32(before))
		if fault == errEmptyRow {
			continue
		}
		if t.listAll || len(t.broken) < maxBroken {
			t.broken = append(t.broken, Broken{Number: before + len(t.gaps), Line: line, Err: fault})
		}
		t.gaps = append(t.gaps, uint32(before))
	}
	for _, c := range p.builders {
		c.Keep(valid)
	}
	return nil
}

// faultOf returns why row i of the block is malformed, or nil.
func (p *parquetFile) faultOf(i int) error {
	size := len(p.columns) - 1 // as in a line with separators
	for _, c := range p.columns {
		size += len(c.Field(i))
	}
	if size > MaxRow {
		return longRow(size)
	}
	for k, c := range p.columns {
		if c.odd && !utf8.Valid(c.Field(i)) {
			return fmt.Errorf("column %s: the string is not UTF-8", p.names[k])
		}
	}
	return nil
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
	return b.Row(i-b.First, dst)
}

// countUpTo returns how many of the sorted numbers are at most i.
func countUpTo(sorted []uint32, i int) int {
	return sort.Search(len(sorted), func(k int) bool { return int(sorted[k]) > i })
}
