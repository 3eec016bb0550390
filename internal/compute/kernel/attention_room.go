package kernel

// Room returns the number of scratch elements that Forward, Backward and Extend need for the given number of keys.
func (a Attention) Room(keys int) int { return a.roomOfKey() * wholeStrips(spread(keys)) }

// roomOfKey is what an attentionRoom and the bias need for each key.
func (a Attention) roomOfKey() int {
	return a.Dim + wholeStrips(a.Dim) + wholeStrips(a.ValueDim) + 2*a.rows() + 2
}

// attentionRoom holds the keys and values of a group in the forms that the products read, and a tile.
type attentionRoom struct {
	keys, keysT     striped // [keys, Dim] and its transpose
	values, valuesT striped // likewise, but in the same memory
	p, dp           []float32
}

// divide returns the parts of room. Their places depend only on its length.
func (a Attention) divide(room []float32) (r attentionRoom) {
	keys := len(room) / a.roomOfKey() &^ (maxCols - 1)
	take := func(each int) []float32 {
		part := room[:each*keys]
		room = room[len(part):]
		return part
	}
	r.keys = packedStrips(take(wholeStrips(a.Dim)), keys)
	r.keysT = packedStrips(take(a.Dim), a.Dim)
	r.values = packedStrips(take(wholeStrips(a.ValueDim)), keys)
	r.valuesT = packedStrips(r.values.x, a.ValueDim)
	r.p, r.dp = take(a.rows()), take(a.rows())
	return r
}

// packRows sets the rows of b to the keys or values of a group, except for the known ones.
func (at Span) packRows(b striped, x Steps, group, dim int) {
	b.from(at.Known, 0).setRows(x.After(at.Known).Right(group*dim), at.Keys-at.Known, dim)
}

// packColumns is packRows for the columns of b.
func (at Span) packColumns(b striped, x Steps, group, dim int) {
	first := at.Known &^ (maxCols - 1)
	b.from(0, first).setColumns(x.After(first).Right(group*dim), dim, at.Keys-first)
}

// spread rounds a row length up to an odd number of cache lines, so that a column is spread over all sets of the cache.
func spread(n int) int { return padded(n) | lineFloats }

// padded rounds a row length up to whole cache lines.
func padded(n int) int { return (n + 15) &^ 15 }
