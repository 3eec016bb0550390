package table

import (
	"bytes"
	"math"
	"strconv"

	"github.com/parquet-go/parquet-go/encoding"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file reads a column of floats or integers as the numbers of package columnar, without printing them.

// rowsPerPrintedValue is the mean number of rows for each value from which a block stores text. So few values cost
// little to print and parse, and text is faster for those who read whole rows.
const rowsPerPrintedValue = 64

// readNumbers adds the next rows of a numeric column. The table has width columns.
func (p *parquetColumn) readNumbers(rows, width int) error {
	leaf := p.leaves[0]
	leaf.numeric = true
	p.odd = mayBeMalformed(longestNumber, width)
	for left := rows; left > 0; {
		if err := p.checkLeaves(true); err != nil {
			return err
		}
		n := min(left, len(leaf.entries), entriesAtOnce)
		if err := p.addNumericRows(&leaf.chunk.parquetPage, leaf.entries[:n]); err != nil {
			return err
		}
		left, leaf.entries = left-n, leaf.entries[n:]
	}
	if rowsPerPrintedValue*p.NumValues() <= rows {
		p.PrintNumbers()
	}
	return nil
}

var longestNumber = bytes.Repeat([]byte{'9'}, columnar.MaxNumberBytes)

// addNumericRows adds a row for each of some entries of a page.
func (p *parquetColumn) addNumericRows(page *parquetPage, entries []int32) error {
	rows, first := make([]uint16, entriesAtOnce)[:len(entries)], p.NumValues()
	if page.reader == nil {
		added := numberEntries(rows, make([]int32, entriesAtOnce), entries, p.numbersOf(page.dictionary), first)
		p.AddRows(rows...)
		return p.addNumbers(page.dictionary.Page().Data(), added)
	}
	for i := range rows {
		rows[i] = uint16(first + i)
	}
	p.AddRows(rows...)
	return p.addNumbers(p.root.Type().NewValues(page.data, nil), entries)
}

// addNumbers adds a value for each of some entries of data. If a number cannot stand for one of them, such as a long
// ID, the block becomes text.
func (p *parquetColumn) addNumbers(data encoding.Values, entries []int32) error {
	numbers, limit := make([]float64, entriesAtOnce)[:len(entries)], math.MaxFloat64
	switch data.Kind() {
	case encoding.Double:
		convertEntries(numbers, data.Double(), entries)
	case encoding.Float:
		convertEntries(numbers, data.Float(), entries)
		columnar.Widen(numbers)
	case encoding.Int32:
		convertEntries(numbers, data.Int32(), entries)
	default:
		convertEntries(numbers, data.Int64(), entries)
		limit = columnar.MaxInteger - 1 // a greater number may have been rounded
	}
	for _, v := range numbers {
		switch {
		case math.Abs(v) <= limit:
		case math.IsNaN(v):
			p.blank = true
		default:
			return p.addPrinted(data, entries, numbers)
		}
	}
	p.AddNumbers(numbers...)
	return nil
}

// convertEntries stores the given entries of data in dst, and NaN for the entry -1.
func convertEntries[T int32 | int64 | float32 | float64](dst []float64, data []T, entries []int32) {
	for i, entry := range entries {
		if entry < 0 {
			dst[i] = math.NaN()
		} else {
			dst[i] = float64(data[entry])
		}
	}
}

// addPrinted adds the text of some entries of data, which addNumbers has converted to numbers.
func (p *parquetColumn) addPrinted(data encoding.Values, entries []int32, numbers []float64) error {
	for i, entry := range entries {
		if entry >= 0 && data.Kind() == encoding.Int64 {
			p.cell = strconv.AppendInt(p.cell[:0], data.Int64()[entry], 10)
		} else {
			p.cell = appendFloat(p.cell[:0], numbers[i], 64)
		}
		p.blank = p.blank || len(p.cell) == 0
		if _, err := p.AddValue(p.cell); err != nil {
			return err
		}
	}
	return nil
}
