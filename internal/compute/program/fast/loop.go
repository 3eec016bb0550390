package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
)

// A loop computes a group. It runs all of its instructions on one tile of consecutive elements, then on the next.
// Intermediate results stay in registers, which are tile-sized buffers in the cache of the thread.
//
//	elements  ├──────────────── span ────────────────┼──────────────── span ────────────────┤
//	items     ├──── chunk ────┼──── chunk ────┼──────┼──── chunk ────┼──── chunk ────┼──────┤
//	tiles     ├───┼───┼───┼───┼───┼───┼───┼───┼───┼──┼───┼───┼───┼───┼───┼───┼───┼───┼───┼──┤
type loop struct {
	code  []instruction
	len   int
	span  int // divides len; no tile crosses a multiple of it
	chunk int // the elements of a span that one thread computes in order
	tile  int
	cycle int         // the period of the cyclic registers
	room  int         // the bytes of all registers
	cost  kernel.Cost // of an element
}

// An instruction does one thing to a tile. Exactly one of apply, chain, load, fold and random is set.
type instruction struct {
	apply vectorFunc
	dst   operand
	args  [maxOperands]operand

	chain  []link
	load   *mover // copies from args[0].memory to dst
	period int    // if set, the elements of the load repeat at this distance, and nothing else writes dst
	fold   *fold  // adds args[0] to dst.memory
	random *random
}

// An operand is the current tile of a tensor or of a register, or a scalar.
type operand struct {
	memory   *tensor // nil for a register
	offset   int     // in bytes: of the loop's first element in memory, or of the register in the room
	size     int     // of an element in bytes; 0 if there is no operand
	isScalar bool    // memory has one element for the whole loop
	cyclic   int     // if set, the register is an operand of a kernel.Cycle, and has so many elements
}

// of returns the memory of elements lo to hi.
func (o *operand) of(w *Workspace, room []byte, lo, hi int) []byte {
	switch {
	case o.cyclic > 0:
		return room[o.offset : o.offset+o.cyclic*o.size]
	case o.memory == nil:
		return room[o.offset : o.offset+(hi-lo)*o.size]
	case o.isScalar:
		return w.bytes(o.memory)[o.offset : o.offset+o.size]
	}
	return w.bytes(o.memory)[o.offset+lo*o.size : o.offset+hi*o.size]
}

// elementCost returns the cost of an element in a loop of so many operations.
func elementCost(operations int) kernel.Cost { return kernel.PassCost(2+operations) / 3 }

func (l *loop) run(w *Workspace) error {
	items := l.items()
	w.share(l, items, l.cost*kernel.Cost(l.len/items))
	return nil
}

func (l *loop) items() int { return l.len / l.span * ceilDiv(l.span, l.chunk) }

// start returns the first element of an item.
func (l *loop) start(item int) int {
	chunks := ceilDiv(l.span, l.chunk)
	return item/chunks*l.span + item%chunks*l.chunk
}

func (l *loop) compute(w *Workspace, s *kernel.Scratch, first, end int) {
	const tilesPerCheck = 256
	room := pages.BytesOf(s.Room(tileRoom, l.room/4))
	var before tile
	lo, last := l.start(first), l.start(end)
	for count := 1; lo < last; count++ {
		now := tile{lo, min(lo+l.tile, last, lo-lo%l.span+l.span)}
		l.computeTile(w, s, room, now, before)
		before, lo = now, now.hi
		if count%tilesPerCheck == 0 && w.stopped() {
			return
		}
	}
}

// A tile is the elements lo to hi of a loop.
type tile struct{ lo, hi int }

// repeats reports whether a tile has the elements of the one before it, in an array with the given period.
func (t tile) repeats(before tile, period int) bool {
	return period > 0 && t.hi-t.lo <= before.hi-before.lo && (t.lo-before.lo)%period == 0
}

func (l *loop) computeTile(w *Workspace, s *kernel.Scratch, room []byte, t, before tile) {
	lo, hi := t.lo, t.hi
	for i := range l.code {
		switch in := &l.code[i]; {
		case in.apply != nil:
			x, y, z := in.args[0].of(w, room, lo, hi), in.args[1].of(w, room, lo, hi), in.args[2].of(w, room, lo, hi)
			in.apply(in.dst.of(w, room, lo, hi), x, y, z)
		case in.chain != nil:
			l.runChain(w, s, in.chain, room, t)
		case in.load != nil && in.dst.cyclic > 0:
			if before == (tile{}) {
				in.load.move(in.dst.of(w, room, lo, hi), 0, w.bytes(in.args[0].memory), 0, 0, in.dst.cyclic)
			}
		case in.load != nil:
			if !t.repeats(before, in.period) {
				in.load.move(in.dst.of(w, room, lo, hi), -lo, w.bytes(in.args[0].memory), 0, lo, hi)
			}
		case in.fold != nil:
			in.fold.add(w.floats(in.dst.memory), cast[float32](in.args[0].of(w, room, lo, hi)), lo)
		default:
			in.random.generate(w, in.dst.of(w, room, lo, hi), lo)
		}
	}
}
