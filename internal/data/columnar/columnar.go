// Package columnar holds the rows of a table by column, with a dictionary for each. Whatever is computed from a field,
// such as a number or a hash, is then computed once for each value, and a row costs only a lookup.
//
//	pages of a Parquet file ─► Builder ─► Store ─► Block ─► Gatherer ─┐
//	rows of a text file ─► Interner ──────────────────────────────────┴─► Column, of a batch of rows
//
// A value is the text of a field, so that all formats are parsed by the same rules.
package columnar

import "slices"

// MaxRows is the maximum number of rows in a [Block] or a [Column], so that an index has 16 bits.
const MaxRows = 1<<16 - 1

// A Column holds the fields of some rows. The field of row i is Values[Index[i]]. Two values may be equal.
// If there are at most half as many values as rows, some may be in no row. Otherwise they are in the order of their
// first rows.
type Column struct {
	Values [][]byte
	Index  []uint16
}

// Field returns the field of row i.
func (c *Column) Field(i int) []byte { return c.Values[c.Index[i]] }

// Repeat sets the column to n rows with one value.
func (c *Column) Repeat(value []byte, n int) {
	c.Values, c.Index = append(c.Values[:0], value), slices.Grow(c.Index[:0], n)[:n]
	clear(c.Index)
}

// Mark sets marked[i] for each row i whose field matches.
func (c *Column) Mark(marked []bool, matches func(value []byte) bool) {
	var found []bool
	for k, value := range c.Values {
		if !matches(value) {
			continue
		}
		if found == nil {
			found = make([]bool, len(c.Values))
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
	dst = slices.Grow(dst[:0], len(c.Values))[:len(c.Values)]
	clear(dst)
	for i, k := range slices.Backward(c.Index) {
		dst[k] = Occurrence{int32(i), dst[k].Count + 1}
	}
	return dst
}
