package tabular

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
)

// hashedID is shown in place of an ID that is not known. Its index in the embedding would mean nothing to a reader.
const hashedID = "(hashed)"

// HashedColumns returns the names of the columns of which a sample has only hashes: the lists of IDs, then the IDs.
func HashedColumns(t *Transform) []string { return slices.Concat(listNames(t.IDLists), idNames(t)) }

// CellsWithIDs is like [Transform.Cells], but shows IDs as the table has them. fields holds the row's fields in
// [HashedColumns], or is nil. A field is used only if x has its hash, since the table may have changed.
func CellsWithIDs(t *Transform, x []float32, fields []string) []Cell {
	cells, names := t.Cells(x), HashedColumns(t)
	for i, c := range cells {
		k := slices.Index(names, c.Column)
		isNumeric := slices.ContainsFunc(t.Columns, func(other Column) bool { return other.Name == c.Column })
		switch {
		case k < 0:
		case fields != nil && hasHashOf(t, x, k, []byte(fields[k])):
			cells[i].Value = string(column.Trim([]byte(fields[k])))
		case !isNumeric:
			cells[i].Value = hashedID
		}
	}
	return cells
}

// hasHashOf reports whether x encodes a field of column k of [HashedColumns].
func hasHashOf(t *Transform, x []float32, k int, field []byte) bool {
	if k < len(t.IDLists) {
		lo, hi := ListRange(t, k)
		encoded := make([]float32, hi-lo)
		return t.IDLists[k].encode(field, encoded, nil) == nil && slices.Equal(encoded, x[lo:hi])
	}
	k -= len(t.IDLists)
	first := (&Transform{Pictures: t.Pictures, Texts: t.Texts, Tokenizer: t.Tokenizer, IDLists: t.IDLists}).Len()
	return x[first+k] == t.IDs[k].index(field, t.IDBins)
}
