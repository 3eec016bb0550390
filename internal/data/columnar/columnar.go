// Package columnar holds the rows of a table by column, with a dictionary for each. Whatever is computed from a field,
// such as a number or a hash, is then computed once for each value, and a row costs only a lookup.
//
//	pages of a Parquet file ─► Builder ─► Store ─► Block ─► Gatherer ─┐
//	rows of a text file ─► Interner ──────────────────────────────────┴─► Column, of a batch of rows
//
// A value is the text of a field, so that all formats are parsed by the same rules. Printing and parsing take
// long, so a column of a Parquet file may hold numbers instead, which are printed only if their text is asked for.
package columnar

import "slices"

// MaxRows is the maximum number of rows in a [Block] or a [Column], so that an index has 16 bits.
const MaxRows = 1<<16 - 1

// A Column holds the fields of some rows. The field of row i is value number Index[i]. Two values may be equal.
// If there are at most half as many values as rows, some may be in no row. Otherwise they are in the order of their
// first rows. A Column is not safe for concurrent use.
type Column struct {
	Index []uint16
	// Numbers has what parsing each value gives: a finite number, or NaN for an empty field. It is nil for text.
	Numbers []float64

	values [][]byte // of numbers, none until Values is called

	printed []byte   // the text of some numbers, each after a byte with its length
	starts  []uint32 // where the text of each number begins there, or 0; empty until the first is printed
}

// NumValues returns the number of values.
func (c *Column) NumValues() int { return max(len(c.values), len(c.Numbers)) }

// Field returns the field of row i.
func (c *Column) Field(i int) []byte { return c.Value(int(c.Index[i])) }

// Value returns the text of value k.
func (c *Column) Value(k int) []byte {
	if c.Numbers != nil {
		return c.print(k)
	}
	return c.values[k]
}

// Values returns the text of all values.
func (c *Column) Values() [][]byte {
	for k := len(c.values); k < len(c.Numbers); k++ {
		c.values = append(c.values, c.print(k))
	}
	return c.values
}

// print returns the text of number k, which it prints only once.
func (c *Column) print(k int) []byte {
	if len(c.starts) == 0 {
		c.starts, c.printed = resized(c.starts, len(c.Numbers)), c.printed[:0]
		clear(c.starts)
	}
	start := int(c.starts[k])
	if start == 0 {
		start = len(c.printed) + 1
		c.printed = AppendFloat(append(c.printed, 0), c.Numbers[k], 64)
		c.starts[k], c.printed[start-1] = uint32(start), byte(len(c.printed)-start)
	}
	end := start + int(c.printed[start-1])
	return c.printed[start:end:end]
}

// Replace replaces the text of each value. The column then has no Numbers.
func (c *Column) Replace(with func(value []byte) []byte) {
	for k, value := range c.Values() {
		c.values[k] = with(value)
	}
	c.Numbers = nil
}

// resized returns s with the length n, and undefined content.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// Repeat sets the column to n rows with one value.
func (c *Column) Repeat(value []byte, n int) {
	c.values, c.Numbers, c.Index = append(c.values[:0], value), nil, resized(c.Index, n)
	clear(c.Index)
}

// Mark sets marked[i] for each row i whose field matches.
func (c *Column) Mark(marked []bool, matches func(value []byte) bool) {
	c.MarkValues(marked, func(k int) bool { return matches(c.Value(k)) })
}

// MarkValues is like Mark, but matches gets the index of a value.
func (c *Column) MarkValues(marked []bool, matches func(k int) bool) {
	var found []bool
	for k := range c.NumValues() {
		if !matches(k) {
			continue
		}
		if found == nil {
			found = make([]bool, c.NumValues())
		}
		found[k] = true
	}
	for i := 0; found != nil && i < len(c.Index); i++ {
		marked[i] = marked[i] || found[c.Index[i]]
	}
}

// An Occurrence says where and how often a value occurs in a [Column]. Count may be 0.
type Occurrence struct{ First, Count int32 }

// Occurrences returns the occurrence of each value. It reuses dst.
func (c *Column) Occurrences(dst []Occurrence) []Occurrence {
	dst = resized(dst, c.NumValues())
	clear(dst)
	for i, k := range slices.Backward(c.Index) {
		dst[k] = Occurrence{int32(i), dst[k].Count + 1}
	}
	return dst
}
