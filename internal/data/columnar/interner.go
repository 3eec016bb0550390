package columnar

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
)

// An Interner fills a [Column] field by field, and stores equal fields once.
type Interner struct {
	column     *Column
	seed       maphash.Seed
	multiplier uint64   // odd and random, so that no file can make all keys collide
	slots      []uint16 // a hash table with linear probing; 1 + the index of a value, or 0
	keys       []uint64 // of the values
}

// Reset empties c, and prepares to add at most so many rows to it.
func (in *Interner) Reset(c *Column, rows int) {
	size := 2 << bits.Len(uint(rows-1))
	c.values, c.Numbers, c.Index = c.values[:0], nil, c.Index[:0]
	in.column, in.keys, in.slots = c, in.keys[:0], slices.Grow(in.slots[:0], size)[:size]
	in.seed = maphash.MakeSeed()
	in.multiplier = maphash.String(in.seed, "") | 1
	clear(in.slots)
}

// hashedKeys bounds the keys that are hashes. A greater key holds a whole field, which then needs no comparison.
const hashedKeys = 1 << 56

// key returns the key of a field. For fewer than 8 bytes, its highest byte is 1 + their number.
func (in *Interner) key(field []byte) uint64 {
	n := len(field)
	length := uint64(n+1) << 56
	switch {
	case n == 8 && field[7] > 8:
		return binary.LittleEndian.Uint64(field)
	case n >= 8:
		return maphash.Bytes(in.seed, field) % hashedKeys
	case n >= 4:
		first, last := binary.LittleEndian.Uint32(field), binary.LittleEndian.Uint32(field[n-4:])
		return length | uint64(first) | uint64(last)<<(8*(n-4))
	case n > 0:
		return length | uint64(field[0]) | uint64(field[n/2])<<8 | uint64(field[n-1])<<16
	}
	return length
}

// Add appends a row. It keeps field.
func (in *Interner) Add(field []byte) {
	c, key, mask := in.column, in.key(field), uint64(len(in.slots)-1)
	high, low := bits.Mul64(key, in.multiplier)
	for at := (high ^ low>>32) & mask; ; at = (at + 1) & mask {
		k := in.slots[at]
		if k == 0 {
			c.values, in.keys = append(c.values, field), append(in.keys, key)
			k = uint16(len(c.values))
			in.slots[at] = k
		} else if in.keys[k-1] != key || key < hashedKeys && !bytes.Equal(c.values[k-1], field) {
			continue
		}
		c.Index = append(c.Index, k-1)
		return
	}
}
