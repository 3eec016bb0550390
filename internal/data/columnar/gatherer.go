package columnar

import "slices"

// A Gatherer selects rows of the chunks of a block.
type Gatherer struct {
	rows  []uint16            // of the block, in ascending order
	slots [MaxRows + 1]uint16 // for each value of a chunk, 1 + its index in the column, or 0
}

// Select sets the rows, which must be distinct and in ascending order. The first row of the block has the number first.
func (g *Gatherer) Select(rows []int, first int) {
	g.rows = slices.Grow(g.rows[:0], len(rows))
	for _, row := range rows {
		g.rows = append(g.rows, uint16(row-first))
	}
}

// Gather fills dst with the selected rows of a chunk.
func (g *Gatherer) Gather(dst *Column, c *Chunk) {
	if c.hasNumbers() {
		g.gatherNumbers(dst, c)
		return
	}
	dst.Numbers = nil
	index := g.index(dst.Index, c)
	all := c.NumValues()
	values := slices.Grow(dst.values[:0], min(all, len(index)))
	// If there are few values, dropping the unused ones would cost more than it saves.
	if 2*all <= len(index) || usesAllInOrder(index, all) {
		values = values[:all]
		for k := range values {
			values[k] = c.value(uint16(k))
		}
		dst.values, dst.Index = values, index
		return
	}
	for i, k := range index {
		if g.slots[k] == 0 {
			values = append(values, c.value(k))
			g.slots[k] = uint16(len(values))
		}
		index[i] = g.slots[k] - 1
	}
	clear(g.slots[:all])
	dst.values, dst.Index = values, index
}

// index returns the index of the value in each selected row. It reuses dst.
func (g *Gatherer) index(dst []uint16, c *Chunk) []uint16 {
	dst = resized(dst, len(g.rows))
	if n := len(dst); n > 0 && int(g.rows[n-1]-g.rows[0]) == n-1 { // the rows are consecutive
		copy(bytesOf(dst), c.index[2*int(g.rows[0]):])
		return dst
	}
	for i, row := range g.rows {
		dst[i] = c.valueOf(int(row))
	}
	return dst
}

// gatherNumbers is Gather for numbers. Unless they are few, each row gets a value of its own.
func (g *Gatherer) gatherNumbers(dst *Column, c *Chunk) {
	dst.values, dst.starts, dst.Index = dst.values[:0], dst.starts[:0], g.index(dst.Index, c)
	if 2*c.NumValues() <= len(g.rows) {
		dst.Numbers = resized(dst.Numbers, c.NumValues())
		copy(bytesOf(dst.Numbers), c.numbers)
		return
	}
	index, numbers := dst.Index, resized(dst.Numbers, len(dst.Index))
	for i, k := range index {
		numbers[i], index[i] = c.number(k), uint16(i)
	}
	dst.Numbers = numbers
}

// usesAllInOrder reports whether each of some values is in a row, and they are in the order of their first rows.
func usesAllInOrder(index []uint16, values int) bool {
	seen, early := 0, 0
	for _, k := range index {
		early |= seen - int(k) // negative if the row skips a value
		seen = max(seen, int(k)+1)
	}
	return early >= 0 && seen == values
}
