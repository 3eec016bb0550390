// Package rowset accumulates some rows of a large table. Its time and memory depend only on the number of those rows.
package rowset

import (
	"math/bits"
	"slices"
)

// Rows is some distinct rows of a table, in any order.
type Rows[T float32 | float64] struct {
	Indices []uint32 // of the rows in the table
	Values  []T      // [len(Indices), width]
}

// Set holds rows in the order in which they were first used. It grows as needed, and keeps its memory when it is reset.
type Set[T float32 | float64] struct {
	Rows[T]
	Width int // the number of values in a row

	// slots is a hash table with linear probing. A slot is 0 if it is free. Otherwise its upper half is 1 plus the
	// index of a row in the table, and its lower half is the position of that row in Rows.
	slots     []uint64
	positions []uint32 // the result of Locate
}

// Reset removes all rows.
func (s *Set[T]) Reset() {
	if len(s.Indices) > 0 {
		clear(s.slots)
	}
	s.Indices, s.Values = s.Indices[:0], s.Values[:0]
}

// Locate returns the position in the set of each of some rows, whose indices may repeat. It adds the rows that the set
// lacks, filled with zeros. The result is valid until the next call.
func (s *Set[T]) Locate(indices []uint32) (positions []uint32) {
	s.reserve(len(s.Indices) + len(indices))
	s.positions = slices.Grow(s.positions[:0], len(indices))[:len(indices)]
	s.Indices = s.insert(slices.Grow(s.Indices, len(indices)), indices, s.positions)

	before, after := len(s.Values), len(s.Indices)*s.Width
	s.Values = slices.Grow(s.Values, after-before)[:after]
	clear(s.Values[before:])
	return s.positions
}

// insert stores the position of each index. It appends new indices to known, which has room for all.
//
// Whether a row is new is as good as random, so the loop decides that without a branch.
func (s *Set[T]) insert(known, indices, positions []uint32) []uint32 {
	slots, count := s.slots, uint64(len(known))
	known = known[:cap(known)]
	for i, index := range indices {
		key := uint64(index) + 1
		at := find(slots, key)
		slot, fresh := slots[at], key<<32|count
		known[count] = index
		isNew := (slot - 1) >> 63
		slot |= fresh & -isNew
		slots[at], positions[i] = slot, uint32(slot)
		count += isNew
	}
	return known[:count]
}

// find returns the slot that holds a key, or the free slot where it belongs.
func find(slots []uint64, key uint64) uint64 {
	const golden = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio, which spreads consecutive keys evenly
	mask := uint64(len(slots) - 1)
	for at := key * golden >> 32 & mask; ; at = (at + 1) & mask {
		if found := slots[at] >> 32; found*(found^key) == 0 {
			return at
		}
	}
}

// reserve grows the hash table, so that it is at most half full with the given number of rows.
func (s *Set[T]) reserve(rows int) {
	if 2*rows <= len(s.slots) {
		return
	}
	s.slots = make([]uint64, 1<<bits.Len(uint(2*rows-1)))
	for position, index := range s.Indices {
		key := uint64(index) + 1
		s.slots[find(s.slots, key)] = key<<32 | uint64(position)
	}
}

// Bytes returns an upper bound of the memory of a set, after it has held some rows whose values take rowBytes each.
func Bytes(rows, rowBytes int) int64 {
	const indexBytes = 4*8 + 4 + 4                          // up to four slots, the index, and a position
	return int64(rows) * int64(rowBytes+indexBytes) * 5 / 4 // append leaves a quarter spare
}
