package kernel

import "math"

// tile is the part of a head's attention matrix that is computed at a time: some queries, and the keys that any of them sees.
type tile struct {
	query, rows int
	first, keys int // first is a multiple of maxCols: a strip begins there, and a key has the same lane of a sum in every tile
	width       int // of a row in memory
}

// tileRows returns the number of queries in each tile but the last.
func (a Attention) tileRows(at Span) int {
	const fewKeys, lowRows = 256, 32
	if a.Causal && at.Keys < fewKeys { // the hidden scores above the diagonal are then much of a tile
		return lowRows
	}
	return even(at.Queries, a.rows(), lanes)
}

// tile returns the tile that begins with a query.
func (a Attention) tile(at Span, query int) tile {
	t := tile{query: query, rows: min(a.tileRows(at), at.Queries-query), width: spread(at.Keys)}
	position, end := at.Past+query, at.there
	if a.Window > 0 {
		t.first, end = max(0, position-a.Window+1)&^(maxCols-1), min(end, position+t.rows-1+a.Window)
	}
	if a.Causal {
		end = position + t.rows
	}
	if t.keys = end - t.first; t.keys <= 0 { // the window holds only padding
		t.first, t.keys = 0, 0
	}
	return t
}

// row returns row r of the tile in p.
func (t tile) row(p []float32, r int) []float32 { return p[r*t.width:][:t.keys] }

// distances returns the elements of a head's bias, or of its gradient, that belong to row r.
func (t tile) distances(at Span, bias []float32, r int) []float32 {
	return bias[at.Keys-1+t.first-t.query-r:][:t.keys]
}

// biasOf returns the bias of head h in the units of q·k, or nil. It uses the end of room.
func (a Attention) biasOf(at Span, h int, room []float32) []float32 {
	if at.Bias.X == nil {
		return nil
	}
	bias := room[len(room)-2*padded(at.Keys):][:2*at.Keys-1]
	Scale(bias, at.Bias.from(h, 0)[:len(bias)], a.root())
	return bias
}

// adjust adds the bias to the scores p, and sets those of hidden keys below all others.
func (a Attention) adjust(at Span, t tile, p, bias []float32) {
	hidden := float32(math.Inf(-1))
	for r := 0; r < t.rows && bias != nil && t.keys > 0; r++ {
		AddBias(t.row(p, r), t.distances(at, bias, r))
	}
	for r := 0; r < t.rows && a.Window > 0; r++ {
		own, row := at.Past+t.query+r-t.first, t.row(p, r)
		for j := range min(own-a.Window+1, t.keys) {
			row[j] = hidden
		}
		for j := own + a.Window; j < t.keys; j++ {
			row[j] = hidden
		}
	}
	for j := 0; j < t.keys && at.Mask != nil; j++ {
		for r := 0; r < t.rows && at.Mask[t.first+j] == 0; r++ {
			p[r*t.width+j] = hidden
		}
	}
}

// eachRows calls do for blocks of the tile's rows, each small enough for one assembly call: see piece. Row r sees the given number of the
// tile's keys.
func (a Attention) eachRows(t tile, do func(r, rows, seen int)) {
	some := max(1, 8192/max(t.keys, 1))
	for r := 0; r < t.rows; r += some {
		do(r, min(some, t.rows-r), t.keys-a.slope()*(t.rows-1-r))
	}
}

// apply drops the weights in a tile of head h, or their gradients.
func (d *WeightDrop) apply(p []float32, h int, t tile) {
	if d.Scale == 0 {
		return
	}
	k0, k1 := d.Stream.Key()
	for r := range t.rows {
		first := (h*d.Queries+d.FirstQuery+t.query+r)*((d.Keys+3)/4) + (d.FirstKey+t.first)/4
		for lo, hi := piece(0, t.keys); lo < hi; lo, hi = piece(hi, t.keys) {
			x := t.row(p, r)[lo:hi]
			dropKernel.run(x, x, k0, k1, uint64(first+lo/4), int32(d.Threshold)-1, d.Scale)
		}
	}
}
