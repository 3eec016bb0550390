package columnar

import (
	"encoding/binary"
	"slices"
)

// A slot holds a short text, with its length in the last byte. For a longer text that byte is isLong, and the slot
// begins with the text's offset and length, as a uint64 and a uint32.
type slot [16]byte

const (
	maxShort = len(slot{}) - 1
	isLong   = 0xff
)

// Mapped holds a text for each value of a [Column].
type Mapped struct {
	index []uint16
	slots []slot
	long  []byte
}

// Fill sets the text of each value to what appendText appends for it. The result is valid as long as c is.
func (m *Mapped) Fill(c *Column, appendText func(dst, value []byte) []byte) {
	m.index, m.slots, m.long = c.Index, resized(m.slots, c.NumValues()), m.long[:0]
	for k, value := range c.Values() {
		s, begin := &m.slots[k], len(m.long)
		m.long = appendText(m.long, value)
		text := m.long[begin:]
		if len(text) <= maxShort {
			s[maxShort], m.long = byte(copy(s[:], text)), m.long[:begin]
			continue
		}
		binary.LittleEndian.PutUint64(s[:], uint64(begin))
		binary.LittleEndian.PutUint32(s[8:], uint32(len(text)))
		s[maxShort] = isLong
	}
}

// AppendRow appends the text of row i in each column.
func AppendRow(dst []byte, columns []Mapped, i int) []byte {
	dst = slices.Grow(dst, len(slot{})*len(columns))
	for k := range columns {
		m := &columns[k]
		s, n := &m.slots[m.index[i]], len(dst)
		if s[maxShort] == isLong {
			text := m.long[binary.LittleEndian.Uint64(s[:]):][:binary.LittleEndian.Uint32(s[8:])]
			dst = slices.Grow(append(dst, text...), len(slot{})*len(columns))
			continue
		}
		*(*slot)(dst[n : n+len(s)]) = *s // a single instruction
		dst = dst[:n+int(s[maxShort])]
	}
	return dst
}
