// Package columnar holds the rows of a table by column, with a dictionary for each. Whatever is computed from a field,
// such as a number or a hash, is then computed once for each value, and a row costs only a lookup.
//
//	pages of a Parquet file ─► Builder ─► Store ─► Block ─► Gatherer ─┐
//	rows of a text file ─► Interner ──────────────────────────────────┴─► Column, of a batch of rows
//
// A value is the text of a field, so that all formats are parsed by the same rules.
package columnar

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
)

// MaxRows is the maximum number of rows in a [Block] or a [Column], so that an index has 16 bits.
const MaxRows = 1<<16 - 1

// A Column holds the fields of some rows. The field of row i is Values[Index[i]]. The values are in the order in which
// they first occur, and each occurs. Two of them may be equal.
type Column struct {
	Values [][]byte
	Index  []uint16
}

// Field returns the field of row i.
func (c *Column) Field(i int) []byte { return c.Values[c.Index[i]] }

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

// An Occurrence says where and how often a value occurs in a [Column].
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

// An Interner fills a [Column] field by field, and stores equal fields once.
type Interner struct {
	column *Column
	seed   maphash.Seed
	slots  []uint16 // a hash table with linear probing; 1 + the index of a value, or 0
}

// Reset empties c, and prepares to add at most so many rows to it.
func (in *Interner) Reset(c *Column, rows int) {
	size := 2 << bits.Len(uint(rows-1))
	c.Values, c.Index = c.Values[:0], c.Index[:0]
	in.column, in.seed, in.slots = c, maphash.MakeSeed(), slices.Grow(in.slots[:0], size)[:size]
	clear(in.slots)
}

// Add appends a row. It keeps field.
func (in *Interner) Add(field []byte) {
	c, mask := in.column, uint64(len(in.slots)-1)
	at := maphash.Bytes(in.seed, field) & mask
	for in.slots[at] != 0 && !bytes.Equal(c.Values[in.slots[at]-1], field) {
		at = (at + 1) & mask
	}
	if in.slots[at] == 0 {
		c.Values = append(c.Values, field)
		in.slots[at] = uint16(len(c.Values))
	}
	c.Index = append(c.Index, in.slots[at]-1)
}
