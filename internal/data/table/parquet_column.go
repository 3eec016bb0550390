package table

import (
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// parquetColumn converts the values of a top-level column to fields. It converts an entry of a dictionary only once for
// each block.
type parquetColumn struct {
	columnBuffers
	root     *parquetNode // nil for a column that the file lacks
	constant []byte       // the value of such a column
	leaves   []*parquetLeaf
	json     bool // as Options.JSONFields
	strings  bool // it is a leaf whose fields are the bytes of its values, if these are text
	numeric  bool // it is a flat leaf whose fields are its floats or signed integers

	odd, blank bool // whether mayBeMalformed and mayBeSkipped are true of some value of the block
	entry      [1]parquet.Value
	excess     int   // bytes that have been cut off the current field
	accounted  int64 // bytes of its fields that the file's pageMemory counts
}

// columnBuffers is the memory of a column, whose content is valid for one block.
type columnBuffers struct {
	columnar.Builder

	numbers []uint16 // 1 + the number in the block of null, and of each entry of the dictionary; 0 if it has none
	cell    []byte
}

// read replaces the block by the next rows of the row group. The table has width columns. last says that
// the row group ends with these rows.
func (p *parquetColumn) read(rows, width int, last bool) (err error) {
	defer recoverCorrupt(&err)
	p.Reset()
	p.numbers, p.odd, p.blank = p.numbers[:0], false, false
	if p.root == nil {
		return p.repeat(rows)
	}
	if p.numeric && p.leaves[0].flat {
		rows, err = 0, p.readNumbers(rows, width)
	}
	for rows > 0 && err == nil {
		if err = p.checkLeaves(true); err != nil {
			break
		}
		if len(p.leaves) > 0 && len(p.leaves[0].entries) > 0 {
			n := min(rows, len(p.leaves[0].entries), entriesAtOnce)
			rows, err = rows-n, p.addEntries(p.leaves[0], n, width)
			continue
		}
		var k uint16
		k, err = p.addValue(width)
		p.AddRows(k)
		rows--
	}
	if err != nil {
		return err
	}
	return p.checkLeaves(!last)
}

// account reports the memory of the fields. Lists can repeat an entry of a dictionary, so it may be far more than that
// of the pages.
func (p *parquetColumn) account(m *pageMemory) error {
	old := p.accounted
	p.accounted = int64(len(p.Text()) + cap(p.cell))
	return m.replace(old, p.accounted)
}

// repeat adds rows that have the constant.
func (p *parquetColumn) repeat(rows int) error {
	p.AddRows(make([]uint16, rows)...)
	p.blank = mayBeSkipped(p.constant)
	_, err := p.AddValue(inOneLine(p.constant))
	return err
}

// checkLeaves returns an error if a page could not be read. Each leaf must be at the start of a row if wantRow is
// set, and otherwise at its end.
func (p *parquetColumn) checkLeaves(wantRow bool) error {
	for _, leaf := range p.leaves {
		more := leaf.fill()
		switch {
		case leaf.err != nil && leaf.err != io.EOF:
			return fmt.Errorf("reading a Parquet file: %w", leaf.err)
		case more != wantRow, len(leaf.values) > 0 && leaf.values[0].RepetitionLevel() > 0:
			return fmt.Errorf("the Parquet file is corrupt: column %s does not fit its row group", p.root.Name())
		}
	}
	return nil
}

// entriesAtOnce bounds the rows of addEntries, so that its buffers stay in the processor's L1 cache.
const entriesAtOnce = 2048

// addEntries adds the next n rows of a flat column, which refer to its dictionary.
func (p *parquetColumn) addEntries(leaf *parquetLeaf, n, width int) error {
	dictionary := leaf.chunk.dictionary
	var text []byte // of all entries, if they are strings
	var offsets []uint32
	if data := dictionary.Page().Data(); p.strings && data.Kind() == encoding.ByteArray {
		text, offsets = data.ByteArray()
	}
	var rows [entriesAtOnce]uint16
	var added [entriesAtOnce]int32
	for _, entry := range numberEntries(rows[:], added[:], leaf.entries[:n], p.numbersOf(dictionary), p.NumValues()) {
		var err error
		if offsets != nil && entry >= 0 && isWord(text[offsets[entry]:offsets[entry+1]], width) { // fast path
			_, err = p.AddValue(text[offsets[entry]:offsets[entry+1]])
		} else {
			_, err = p.addEntry(leaf, dictionary, entry, width)
		}
		if err != nil {
			return err
		}
	}
	p.AddRows(rows[:n]...)
	leaf.entries = leaf.entries[n:]
	return nil
}

// numbersOf returns p.numbers, with room for the entries of a dictionary.
func (p *parquetColumn) numbersOf(dictionary parquet.Dictionary) []uint16 {
	if len(p.numbers) == 0 {
		p.numbers = slices.Grow(p.numbers, dictionary.Len()+1)[:dictionary.Len()+1]
		clear(p.numbers)
	}
	return p.numbers
}

// numberEntries stores the number of each entry's value in rows. numbers is as in columnBuffers, for a block that has
// some values already. The result, in the memory of added, is the entries that have got the next numbers.
func numberEntries(rows []uint16, added, entries []int32, numbers []uint16, values int) []int32 {
	rows, count := rows[:len(entries)], 0
	for i, entry := range entries {
		number := int(numbers[entry+1])
		if number == 0 {
			added[count] = entry
			count++
			number = values + count
			numbers[entry+1] = uint16(number)
		}
		rows[i] = uint16(number - 1)
	}
	return added[:count]
}

// addEntry is addValue for an entry of a dictionary, or for null if entry is -1.
func (p *parquetColumn) addEntry(leaf *parquetLeaf, d parquet.Dictionary, entry int32, width int) (uint16, error) {
	var v parquet.Value
	if entry >= 0 {
		v = d.Index(entry).Level(0, p.root.MaxDefinitionLevel(), 0)
	}
	p.entry[0] = v
	leaf.values = p.entry[:]
	return p.addValue(width)
}

// addValue converts the values of the next row to a value of the block, and returns its number.
func (p *parquetColumn) addValue(width int) (uint16, error) {
	p.excess = 0
	p.cell = p.appendCell(p.cell[:0], p.root)
	if isWord(p.cell, width) { // fast path
		return p.AddValue(p.cell)
	}
	value := inOneLine(p.cell)
	p.odd, p.blank = p.odd || mayBeMalformed(value, width), p.blank || mayBeSkipped(value)
	return p.AddValue(value)
}
