package samples

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/source"
)

// A Row is a row of a table, which may be invalid, or a line that holds none.
type Row struct {
	Index, Line int // as in Sample
	Kept        []string
	Err         error
	Encoded     bool // its input is in Rows.X
	Warnings    []column.Warning

	record int // its index among the records of its block, or noRecord
}

// noRecord marks a malformed row or a blank line.
const noRecord = -1

// sample returns the row without an input.
func (r *Row) sample(file string) Sample {
	return Sample{File: file, Index: r.Index, Line: r.Line, Kept: r.Kept, Err: r.Err}
}

func (r *Row) fail(file string, err error) { r.Err = r.sample(file).failed(err).Err }

// listRows sets p.rows to the records, the malformed rows and the blank lines of a block, in file order.
func (p *partReader) listRows(b *source.Block) error {
	if b.First {
		p.nextLine = p.firstLine(b)
	}
	t, n := b.Table, b.Table.Len()
	broken, _ := t.Broken()
	p.rows = slices.Grow(p.rows[:0], n+len(broken))
	for i := 0; i < n || len(broken) > 0; p.index++ {
		row := Row{Index: p.index, record: noRecord}
		if len(broken) > 0 && (i == n || broken[0].Number < t.Number(i)) {
			row.Line = broken[0].Line
			row.fail(b.Path, broken[0].Err)
			broken = broken[1:]
		} else {
			row.Line, row.record = t.Line(i), i
			i++
		}
		if row.Line > p.nextLine {
			if err := p.addBlankLines(b, row.Line); err != nil {
				return err
			}
		}
		p.rows, p.nextLine = append(p.rows, row), max(p.nextLine, row.Line+1)
	}
	return p.passLastRow(b)
}

// firstLine returns the line from which those without a row are listed.
func (p *partReader) firstLine(b *source.Block) int {
	switch {
	case !p.BlankLines, b.IsArray, b.Footer != nil:
		return math.MaxInt
	case p.format("").NoHeader:
		return 1
	}
	return 2 + strings.Count(strings.Join(b.Table.Columns(), ""), "\n")
}

// addBlankLines adds the lines between the last row and the line end.
func (p *partReader) addBlankLines(b *source.Block, end int) error {
	if err := p.passLastRow(b); err != nil {
		return err
	}
	for ; p.nextLine < end; p.nextLine++ {
		p.rows = append(p.rows, Row{Line: p.nextLine, record: noRecord})
	}
	return nil
}

// passLastRow moves p.nextLine past the line breaks within the last row.
func (p *partReader) passLastRow(b *source.Block) error {
	if len(p.rows) == 0 || p.rows[len(p.rows)-1].record == noRecord {
		return nil
	}
	last := &p.rows[len(p.rows)-1]
	fields, err := b.Table.Row(last.record, nil)
	next := last.Line + 1
	for _, field := range fields {
		next += bytes.Count(p.plain(field), []byte{'\n'})
	}
	p.nextLine = max(p.nextLine, next)
	return err
}

// plain returns the text of a field. Among JSON fields, other values than strings stay JSON.
func (r *Reader) plain(field []byte) []byte {
	if !r.readsJSONFields() || !bytes.HasPrefix(field, []byte{'"'}) {
		return field
	}
	var text string
	if json.Unmarshal(field, &text) != nil { // the value of a partition
		return field
	}
	return []byte(text)
}
