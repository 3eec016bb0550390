package columnar

import "slices"

// moveBytes is the length up to which a text is copied by a single instruction.
const moveBytes = 16

// Mapped holds a text for each value of a [Column].
type Mapped struct {
	index   []uint16
	offsets []int  // where each text begins, and where the last one ends
	texts   []byte // followed by moveBytes of padding
}

// Fill sets the text of each value to what appendText appends for it. The result is valid as long as c is.
func (m *Mapped) Fill(c *Column, appendText func(dst, value []byte) []byte) {
	m.index, m.offsets, m.texts = c.Index, append(slices.Grow(m.offsets[:0], len(c.Values)+1), 0), m.texts[:0]
	for _, value := range c.Values {
		m.texts = appendText(m.texts, value)
		m.offsets = append(m.offsets, len(m.texts))
	}
	m.texts = append(m.texts, make([]byte, moveBytes)...)
}

// AppendRow appends the text of row i in each column.
func AppendRow(dst []byte, columns []Mapped, i int) []byte {
	for k := range columns {
		m := &columns[k]
		value := int(m.index[i])
		begin, end := m.offsets[value], m.offsets[value+1]
		n := len(dst)
		if end-begin > moveBytes || cap(dst)-n < moveBytes {
			dst = append(slices.Grow(dst, moveBytes), m.texts[begin:end]...)
			continue
		}
		*(*[moveBytes]byte)(dst[n : n+moveBytes]) = [moveBytes]byte(m.texts[begin:])
		dst = dst[:n+end-begin]
	}
	return dst
}
