package allreduce

// layout divides n elements into segments, whose lengths differ by at most one element, and deals them to the chunks in turn:
//
//	0 1 2 3 0 1 2 3 0 1 2 3    the chunk of each segment
//
// The gradient becomes ready from its end to its beginning. With contiguous chunks, the ranks would all send to one rank at first,
// whose link would be the bottleneck while the others are idle.
type layout struct {
	n       int // elements
	chunks  int
	segment int // elements of a full segment
}

// rounds returns the maximum number of segments of a chunk.
func (l layout) rounds() int { return (l.n + l.chunks*l.segment - 1) / (l.chunks * l.segment) }

// segments returns how many segments chunk c has, without those that have no element.
func (l layout) segments(c int) int { return min(l.rounds(), max(0, l.n-c+l.chunks-1)/l.chunks) }

// slice returns the range of segment s of chunk c.
func (l layout) slice(c, s int) (lo, hi int) { return Chunk(l.n, l.rounds()*l.chunks, s*l.chunks+c) }

// Chunk returns the range [lo, hi) of part c if n elements are divided into world contiguous parts. The first n%world parts are one
// element longer.
func Chunk(n, world, c int) (lo, hi int) {
	return n/world*c + min(c, n%world), n/world*(c+1) + min(c+1, n%world)
}

// minChunkShare is the smallest useful chunk, as a fraction of a full segment.
const minChunkShare = 16

// numChunks returns the number of chunks of an op. With one for each rank, all ranks send equally many bytes, but each chunk costs
// every rank two frames. So a small vector has fewer chunks, except in trees whose root has a link to many ranks.
func numChunks(a Algorithm, elements, world, segmentBytes int) int {
	switch {
	case a == Exchange:
		return 1
	case a == Binomial, a == Ring && world > MaxMesh:
		return min(max(8*minChunkShare*elements/segmentBytes, 1), world)
	}
	return world
}
