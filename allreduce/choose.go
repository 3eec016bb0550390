package allreduce

import (
	"math/bits"
	"slices"
	"time"
)

// Model is the cost model of the links, as measured by one rank. It stores six values in one byte each, on a logarithmic scale,
// and is sent in Header frames. All ranks choose the algorithm from the slowest values over all ranks, using only integer
// arithmetic, so they make the same choice.
//
//	T = alpha · hops + frame · (frames of the busiest rank) + beta · (its bytes)
//
// A zero byte means that the value is unknown. The two highest bytes are set by the Reducer.
type Model uint64

const (
	// costBits is the number of low bits of a Model that hold the six values.
	costBits = 48
	// The next byte is one more than the algorithm that the rank prefers. It is zero if the rank's header has not
	// arrived yet, or if the rank is no member of a Group.
	preferenceShift = costBits
	// linked is the flag that all links of the rank are up.
	linked Model = 1 << 63
)

// LinkCost is the cost of sending over a link.
type LinkCost struct {
	Alpha time.Duration // latency of a small frame
	Frame time.Duration // added by each further frame
	Beta  time.Duration // added by each MiB
}

// assumed is used for what has not been measured.
var assumed = LinkCost{Alpha: 50 * time.Microsecond, Frame: 8 * time.Microsecond, Beta: 500 * time.Microsecond}

// NewModel returns a model of the slowest link within the rank's own zone and the slowest to another zone.
func NewModel(near, far LinkCost) Model {
	var m Model
	for i, d := range [...]time.Duration{near.Alpha, near.Frame, near.Beta, far.Alpha, far.Frame, far.Beta} {
		m |= Model(scaled(d)) << (8 * i)
	}
	return m
}

// steps has the powers of 2^(1/8), times 256. A byte b means 2^(b/8) ns.
var steps = [8]uint64{256, 279, 304, 332, 362, 395, 431, 470}

// scaled returns the largest byte that encodes at most d, 0 if d is not positive.
func scaled(d time.Duration) byte {
	if d <= 0 {
		return 0
	}
	octave := bits.Len64(uint64(d)) - 1
	if octave > 31 {
		return 255
	}
	b := byte(8 * octave)
	for b&7 < 7 && unscaled(b+1) <= uint64(d) {
		b++
	}
	return max(b, 1)
}

// unscaled returns the nanoseconds that a byte encodes.
func unscaled(b byte) uint64 { return steps[b&7] << (b >> 3) >> 8 }

// slowest returns the element-wise maximum of two models.
func slowest(a, b Model) (m Model) {
	for i := 0; i < costBits; i += 8 {
		m |= max(a>>i&255, b>>i&255) << i
	}
	return m
}

// costs are those of one kind of link, near or far, in nanoseconds.
type costs struct{ alpha, frame, beta uint64 }

// link returns the near (at 0) or far (at 3) part of a model, with assumed values in place of unknown ones.
func (m Model) link(at int) costs {
	c := [3]uint64{uint64(assumed.Alpha), uint64(assumed.Frame), uint64(assumed.Beta)}
	for i := range c {
		if b := byte(m >> (8 * (at + i))); b != 0 {
			c[i] = unscaled(b)
		}
	}
	return costs{c[0], c[1], c[2]}
}

// time returns the cost of work. It stays below 2^64 with the slowest link that a Model can describe and the
// largest op.
func (c costs) time(w Work) uint64 {
	return c.alpha*w.Hops + c.frame*w.Frames + c.beta*(w.Bytes>>10)>>10
}

// SetModel sets what this rank reports about its links, from its next header on.
func (r *Reducer) SetModel(m Model) {
	const costMask = 1<<costBits - 1
	r.ownModel = r.ownModel&^costMask | m&costMask
}

// prefer makes this rank report its GroupConfig.Preferred. It is called once, before the first op.
func (r *Reducer) prefer(a Algorithm) {
	r.ownModel |= Model(a+1) << preferenceShift
}

// preferred returns the algorithm that follows from the preferences of all ranks: see GroupConfig.Preferred.
func (r *Reducer) preferred() Algorithm {
	agreed := Auto
	for _, m := range r.models {
		reported := Algorithm(m >> preferenceShift)
		if reported == 0 {
			return Auto // that rank will choose by the costs, so all must
		}
		switch a := reported - 1; {
		case a == Auto || a == agreed:
		case agreed == Auto && slices.Contains(r.allowed, a):
			agreed = a
		default:
			agreed = Ring
		}
	}
	return agreed
}

// Linked makes this rank report, from its next header on, that all of its links are up.
func (r *Reducer) Linked() { r.ownModel |= linked }

// Choose returns the algorithm that the next op uses if a is requested. Auto selects the one that the ranks prefer,
// or else the cheapest one, by the Models that came with the headers of the last op. Until all links of all ranks are
// up, the result is Ring, which needs links between neighbours only. All ranks get the same result.
//
// The ranks keep the Ring unless the cheapest algorithm is predicted to save a tenth of its time.
func (r *Reducer) Choose(a Algorithm, elements int) Algorithm {
	m, all := Model(0), linked
	for _, o := range r.models {
		m, all = slowest(m, o), all&o
	}
	if a == Auto {
		a = r.preferred()
	}
	switch {
	case r.cfg.World > 3 && all&linked == 0: // up to three ranks are all neighbours
		return Ring
	case a != Auto:
		return a
	}
	best := cheapest(m, elements, r.cfg.World, r.cfg.Zones, r.cfg.SegmentBytes)
	predict := func(a Algorithm) uint64 { return cost(a, m, elements, r.cfg.World, r.cfg.Zones, r.cfg.SegmentBytes) }
	if ring := predict(Ring); ring-predict(best) < ring/ringMargin {
		return Ring
	}
	return best
}

// ringMargin is the inverse of the share of the Ring's time that another algorithm must save. The Ring uses the fewest
// links, and a smaller gain is within the error of the measurements.
const ringMargin = 10

// cheapest returns the cheapest algorithm.
func cheapest(m Model, elements, world int, zones []int, segmentBytes int) Algorithm {
	best, least := Auto, ^uint64(0)
	for _, a := range [...]Algorithm{Exchange, Direct, Binomial, Ring, TwoLevel} {
		tooManyLinks := world > MaxMesh && (a == Exchange || a == Direct)
		pointless := a == TwoLevel && !severalZones(zones) || a == Binomial && world <= 3
		if tooManyLinks || pointless {
			continue
		}
		if t := cost(a, m, elements, world, zones, segmentBytes); t < least {
			best, least = a, t
		}
	}
	return best
}

// Work is the cost of an op for the busiest rank: sequential hops, and the frames and bytes that it receives
// while it sends as many.
type Work struct{ Hops, Frames, Bytes uint64 }

// WorkOf returns the work of an op with unpacked elements and empty headers; a bundle of headers of a Binomial counts as one frame.
// In a world of several zones all
// work is far except what TwoLevel does within zones; in a world of one zone all is near. The counts of
// Exchange and Direct are valid above MaxMesh too, where no world uses them.
func WorkOf(a Algorithm, elements, world int, zones []int, segmentBytes int) (near, far Work) {
	n, ranks, segment := uint64(elements), uint64(world), uint64(segmentBytes)
	others := ranks - 1
	frames := func(bytes uint64) uint64 { return (bytes + segment - 1) / segment }
	chunks := uint64(numChunks(a, elements, world, segmentBytes))
	switch a {
	case Exchange:
		far = Work{1, others * (1 + frames(8*n)), 8 * n * others}
	case Direct:
		far = Work{2, others * (1 + 2*frames(8*n/ranks)), 12 * n * others / ranks}
	case Ring: // a chunk is sent by one rank after another
		far = Work{2 * others, others * (1 + 2*frames(8*n/chunks)), 12 * n * others / chunks}
	case Binomial:
		depth := log2(ranks)
		taken := chunks - 1 + log2(ranks/chunks) // chunks that an owner receives on their way up
		far = Work{2 * depth, depth + 2*taken*frames(8*n/chunks), 12 * n * taken / chunks}
		if severalZones(zones) { // the long links of all ranks of a zone share its uplink
			_, size := zoneSizes(zones)
			far.Bytes *= size
		}
	case TwoLevel:
		count, size := zoneSizes(zones)
		near = Work{2, 2 * size * (1 + frames(8*n/ranks)) * count, 12 * n * (size - 1) / size}
		far = Work{2, 2 * count, 12 * n * 2 * (count - 1) / ranks}
	}
	if !severalZones(zones) {
		near, far = far, near
	}
	return near, far
}

// log2 returns the binary logarithm of n, rounded up.
func log2(n uint64) uint64 { return uint64(bits.Len64(n - 1)) }

// cost returns the nanoseconds that an op takes according to the model.
func cost(a Algorithm, m Model, elements, world int, zones []int, segmentBytes int) uint64 {
	near, far := WorkOf(a, elements, world, zones, segmentBytes)
	return m.link(0).time(near) + m.link(3).time(far)
}

// zoneSizes returns the number of zones, and the number of ranks in the largest.
func zoneSizes(zones []int) (count, size uint64) {
	in := map[int]uint64{}
	for _, z := range zones {
		in[z]++
		size = max(size, in[z])
	}
	return uint64(len(in)), size
}
