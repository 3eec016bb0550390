package kernel

// A sample may have fewer head groups than there are threads. With Span.Split, all threads then share it, in loops whose items are small:
//
//	pack       strips of keys and values, which all threads read afterwards
//	forward    tiles: a block of queries of one head
//	backward   tiles, which write dq and keep their weights and score gradients │ strips of dk and dv, which add these in the order of the tiles
//
// So each element has the same chain of operations as on one thread. Backward takes as many tiles at a time as fit into splitFloats, and at
// least one for each thread.
const splitFloats = 1 << 21

// MostSplitKeys is the longest span that is worth splitting. The memory for a split grows with the keys, while the products of a longer span's
// tiles are large enough to be shared themselves.
const MostSplitKeys = 2048

// splitAttention holds the arguments of these loops.
type splitAttention struct {
	Attention
	Span
	attentionOperands
	rooms  []float32 // one for each group
	kept   []float32 // p and dp of the current tiles
	height int       // of a tile
	tiles  int       // of a head
	head   int       // the first that is computed
	lo, hi int       // the current tiles, counted from that head on
}

// split returns the loops for a span, and their division. ok is false if a single thread should compute it.
func (a Attention) split(s *Scratch, at Span, x attentionOperands) (l splitAttention, d Division, ok bool) {
	if !at.Split || at.Bias.X != nil { // the gradient of a bias is a sum over the tiles of a head
		return l, d, false
	}
	first, end := a.heads(at)
	if d = s.Dynamic(ProductCost(at.Queries, at.Keys, (end-first)*(a.Dim+a.ValueDim))); !d.Divides(2) {
		return l, d, false
	}
	at.Known = 0
	l = splitAttention{Attention: a, Span: at, attentionOperands: x, head: first, height: a.tileRows(at)}
	l.tiles = (at.Queries + l.height - 1) / l.height
	l.hi = (end - first) * l.tiles
	l.rooms = grow(&s.splitRooms, l.groups()*a.Room(at.Keys))
	Share(s, d, l.groups()*l.strips(), l, splitAttention.pack)
	return l, d, true
}

func (l splitAttention) each() int { return l.Heads / l.Attention.Groups }

func (l splitAttention) groups() int {
	first, end := l.heads(l.Span)
	return (end - first) / l.each()
}

func (l splitAttention) strips() int { return (l.Keys + maxCols - 1) / maxCols }

// roomOf returns the packed keys and values of a head's group.
func (l splitAttention) roomOf(head int) attentionRoom {
	size := l.Room(l.Keys)
	return l.divide(l.rooms[(head-l.head)/l.each()*size:][:size])
}

// tileOf returns the i-th tile and its head.
func (l splitAttention) tileOf(i int) (t tile, head int) {
	return l.tile(l.Span, i%l.tiles*l.height), l.head + i/l.tiles
}

// pack packs strips lo to hi of all groups, and clears their gradients.
func (l splitAttention) pack(_ *Scratch, lo, hi int) {
	for i := lo; i < hi; i++ {
		head, strip := l.head+i/l.strips()*l.each(), l.Span
		strip.Known = i % l.strips() * maxCols
		strip.Keys = min(l.Keys, strip.Known+maxCols)
		l.packGroup(strip, l.attentionOperands, l.roomOf(head), head/l.each())
		l.clearKeys(&l.attentionOperands, head/l.each(), strip.Known, strip.Keys)
	}
}

// forward computes tiles lo to hi.
func (l splitAttention) forward(s *Scratch, lo, hi int) {
	for i := lo; i < hi; i++ {
		t, head := l.tileOf(i)
		room := l.roomOf(head)
		room.p = grow(&s.splitTiles, l.height*t.width)
		l.forwardTile(s, l.Span, &l.attentionOperands, room, head, t, nil)
	}
}

// backward computes all tiles.
func (l splitAttention) backward(s *Scratch, d Division) {
	size, all := 2*l.height*spread(l.Keys), l.hi
	some := min(all, max(d.threads, splitFloats/size))
	l.kept = grow(&s.splitTiles, some*size)
	for l.lo = 0; l.lo < all; l.lo = l.hi {
		l.hi = min(l.lo+some, all)
		Share(s, d, l.hi-l.lo, l, splitAttention.differentiate)
		Share(s, d, 2*l.groups()*l.strips(), l, splitAttention.addToKeys)
	}
}

// keptOf returns the room of the i-th tile.
func (l splitAttention) keptOf(i, head int) attentionRoom {
	room, size := l.roomOf(head), l.height*spread(l.Keys)
	room.p, room.dp = l.kept[2*(i-l.lo)*size:][:size], l.kept[(2*(i-l.lo)+1)*size:][:size]
	return room
}

// differentiate computes those of the current tiles from lo to hi.
func (l splitAttention) differentiate(s *Scratch, lo, hi int) {
	for i := l.lo + lo; i < l.lo+hi; i++ {
		t, head := l.tileOf(i)
		l.backwardTile(s, l.Span, &l.attentionOperands, l.keptOf(i, head), head, t, nil)
	}
}

// addToKeys adds the current tiles to strips lo to hi: for each group, those of dk and then those of dv.
func (l splitAttention) addToKeys(s *Scratch, lo, hi int) {
	strips := l.strips()
	for lo < hi {
		part, end := lo/strips, min(hi, (lo/strips+1)*strips)
		x, groupTiles := l.attentionOperands, l.each()*l.tiles
		if part%2 == 0 {
			x.dv = Steps{}
		} else {
			x.dk = Steps{}
		}
		for i := max(l.lo, part/2*groupTiles); i < min(l.hi, (part/2+1)*groupTiles); i++ {
			t, head := l.tileOf(i)
			l.addTile(s, &x, l.keptOf(i, head), head, t, (lo-part*strips)*maxCols, (end-part*strips)*maxCols)
		}
		lo = end
	}
}
