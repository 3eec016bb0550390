package table

// A cellAt is the place of a field in a text.
type cellAt struct{ line, column int }

// Verbatim returns a field of row i, or nil if it is missing. In a block of JSON from a [Stream], it has the line
// breaks and the digits of the file, unlike that of [Table.Row], and an empty string is not nil. It reuses and returns
// scratch.
func (t *Table) Verbatim(i, column int, scratch [][]byte) (field []byte, _ [][]byte, err error) {
	if len(t.verbatim) > 0 {
		if field, differs := t.verbatim[cellAt{t.Line(i) - t.before, column}]; differs {
			return field, scratch, nil
		}
	}
	if b := t.Block(i); b != nil {
		field = b.Chunks[column].Field(i - b.First)
	} else if scratch, err = t.Row(i, scratch); err == nil {
		field = scratch[column]
	}
	if len(field) == 0 {
		return nil, scratch, err
	}
	return field, scratch, nil
}
