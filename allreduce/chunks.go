package allreduce

// layout divides n elements into one chunk per rank, and chunks into segments. The lengths of chunks differ by at
// most one element; all segments of a chunk but the last are full.
//
//	0 0 0 1 1 1 2 2 2 3 3 3    the chunk of each segment
//	0 1 2 3 0 1 2 3 0 1 2 3    spread
//
// The gradient becomes ready from its end to its beginning. So the ranks would all send to one rank at first, whose link would
// be the bottleneck while the others are idle. If chunks are spread, all links are busy from the start. Then the lengths of
// segments differ by at most one element, and those of chunks by at most one for each of their segments.
type layout struct {
	n       int // elements
	world   int // chunks
	segment int // elements of a full segment
	spread  bool
}

// rounds returns the maximum number of segments of a chunk that is spread.
func (l layout) rounds() int { return (l.n + l.world*l.segment - 1) / (l.world * l.segment) }

// chunk returns the range of chunk c; it may be empty.
func (l layout) chunk(c int) (lo, hi int) {
	return bound(l.n, l.world, c), bound(l.n, l.world, c+1)
}

// Chunk returns the range [lo, hi) of chunk c of n elements if each rank owns one chunk that is not spread.
func Chunk(n, world, c int) (lo, hi int) { return layout{n: n, world: world}.chunk(c) }

// bound returns the start of chunk c. The first n%world chunks are one element longer.
func bound(n, world, c int) int { return n/world*c + min(c, n%world) }

// segments returns how many segments chunk c has; none if it is empty.
func (l layout) segments(c int) int {
	if l.spread {
		return min(l.rounds(), max(0, l.n-c+l.world-1)/l.world) // without those that have no element
	}
	lo, hi := l.chunk(c)
	return (hi - lo + l.segment - 1) / l.segment
}

// slice returns the range of segment s of chunk c.
func (l layout) slice(c, s int) (lo, hi int) {
	if l.spread {
		i, all := s*l.world+c, l.rounds()*l.world
		return bound(l.n, all, i), bound(l.n, all, i+1)
	}
	first, end := l.chunk(c)
	lo = first + s*l.segment
	return lo, min(lo+l.segment, end)
}
