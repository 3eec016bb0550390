package allreduce

import "fmt"

// bundle is a set of headers that a rank forwards to one peer at once, as soon as it has all of them. A driver that puts
// consecutive frames into one message then sends one message for each bundle, and not one for each header.
type bundle struct {
	to      [1]int
	ranks   []int // whose headers it has
	missing int   // how many of them have not arrived in the op in progress
}

// routes is one rank's schedule, with the headers that it forwards grouped into bundles.
type routes struct {
	Schedule
	bundles   []bundle
	bundlesOf [][]int // by rank: the indices of the bundles with its header
}

func newRoutes(a Algorithm, c Config) *routes {
	r := &routes{Schedule: NewSchedule(a, c.Rank, c.World, c.Zones), bundlesOf: make([][]int, c.World)}
	index := map[[2]int]int{}
	for rank, place := range r.Heads {
		for _, to := range place.Children {
			key := [2]int{to, wave(a, rank, c.Rank, c.World)}
			i, ok := index[key]
			if !ok {
				i, index[key] = len(r.bundles), len(r.bundles)
				r.bundles = append(r.bundles, bundle{to: [1]int{to}})
			}
			r.bundles[i].ranks = append(r.bundles[i].ranks, rank)
			r.bundlesOf[rank] = append(r.bundlesOf[rank], i)
		}
	}
	return r
}

// ringBundle is the largest bundle in a Ring. Every hop delays a bundle by the time to send all of it.
const ringBundle = 64

// wave returns a number that is equal for the headers that the rank at forwards together over a link. No bundle may wait, through
// other ranks, for itself. In a Binomial, a link has only headers that arrived over shorter links. In a Ring, the headers that have
// passed rank 0 travel apart from those that have not, which doubles their hops and pays in large worlds only.
func wave(a Algorithm, header, at, world int) int {
	switch {
	case a == Binomial:
		return 0
	case a != Ring || world <= MaxMesh:
		return header
	case header < at:
		return -1 - header/ringBundle
	}
	return header / ringBundle
}

// Head sets the header of an Open op. It must be called exactly once per op.
func (r *Reducer) Head(header []byte, emit Emit) {
	if !r.busy || !r.op.Open || r.arrived[r.cfg.Rank] {
		panic("allreduce: Head called, but no op is waiting for a header")
	}
	r.head(header, emit)
	r.finishTotals(emit)
	r.completeIfDone()
}

func (r *Reducer) head(header []byte, emit Emit) {
	if len(header) > r.cfg.MaxHeader {
		panic(fmt.Sprintf("allreduce: op %d: header of %d bytes, at most %d", r.seq, len(header), r.cfg.MaxHeader))
	}
	for range r.cfg.leadingPieces(len(header)) {
		r.addPiece(r.cfg.Rank, Frame{Payload: header[:r.cfg.SegmentBytes]}, emit)
		header = header[r.cfg.SegmentBytes:]
	}
	r.addHeader(r.cfg.Rank, Frame{Payload: header, Sum: uint64(r.ownModel)}, emit)
}

// awaitHeaders prepares for the headers of a new op.
func (r *Reducer) awaitHeaders() {
	clear(r.arrived)
	clear(r.pieces)
	r.missingHeaders = r.cfg.World
	for i := range r.plan.bundles {
		b := &r.plan.bundles[i]
		b.missing = len(b.ranks)
	}
}

// leadingBytes returns the length of the leading pieces of a rank's header that have arrived.
func (r *Reducer) leadingBytes(rank int) int { return r.pieces[rank] * r.cfg.SegmentBytes }

// addPiece stores the next leading piece of a rank's header, and forwards it at once.
func (r *Reducer) addPiece(rank int, f Frame, emit Emit) {
	start := r.leadingBytes(rank)
	r.headers[rank] = f.appendPayload(r.headers[rank][:start])
	r.pieces[rank]++
	if to := r.plan.Heads[rank].Children; len(to) > 0 {
		on := r.frame(Header, rank, 0, r.headers[rank][start:])
		on.Segment = uint32(r.pieces[rank])
		emit(to, on)
	}
}

// addHeader stores the header of a rank, or its last piece, and forwards the bundles that it completes.
func (r *Reducer) addHeader(rank int, f Frame, emit Emit) {
	r.headers[rank] = f.appendPayload(r.headers[rank][:r.leadingBytes(rank)])
	r.models[rank] = Model(f.Sum)
	r.arrived[rank] = true
	r.missingHeaders--
	r.waiting--
	for _, i := range r.plan.bundlesOf[rank] {
		b := &r.plan.bundles[i]
		if b.missing--; b.missing > 0 {
			continue
		}
		for _, q := range b.ranks {
			on := r.frame(Header, q, 0, r.headers[q][r.leadingBytes(q):])
			on.Sum = uint64(r.models[q])
			emit(b.to[:], on)
		}
	}
}
