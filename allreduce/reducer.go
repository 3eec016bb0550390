package allreduce

import (
	"fmt"
	"math"
	"slices"
)

// Op is one all-reduce, as one rank starts it. All ranks start the same ops in the same order, with
// vectors of the same length, the same Algorithm and the same Eager.
type Op struct {
	Seq    uint64    // 1 for the first op of a view, then one more each time
	Header []byte    // bytes that every rank receives from this one; copied by Start
	Vec    []float64 // this rank's summand; once ready it belongs to the reducer, which overwrites it, until the op is complete
	Out    []float32 // the result, with the length of Vec; belongs to the reducer until the op is complete

	// Short, if not nil, reports whether this rank's summand is in Out instead of Vec, as float32, which represents the
	// integers of one microbatch exactly. It is called when elements have become ready; until then the caller of an Open op may
	// write them. Vec is still used as working memory.
	Short func() bool

	// Open means that Header and Vec are not final yet: the caller passes the header to Reducer.Head and
	// marks ranges as final with Reducer.Ready. Until then they belong to the caller.
	Open bool

	// Express lets a [Group] run the op while an Open op awaits its header, and send its frames first. It is for small
	// ops that the computation of the Open op waits for. Express ops have their own sequence of Seq, and are not Open.
	Express bool

	// Algorithm is the schedule to use; Auto leaves the choice to Reducer.Choose. The Ring is
	// used anyway until every rank has reported that all of its links are up.
	Algorithm Algorithm

	// Eager means that Finish does not read headers. Segments are then finished without waiting for the
	// headers, and Finish gets nil for them.
	Eager bool

	// Finish converts the total of elements [lo, hi) to out. It runs on the rank that owns them (in an
	// Exchange, on every rank). total and out have hi-lo elements, headers has one entry per rank. It returns
	// the sum mod 2^64 of the integers in total; any number if they are not integers. It is called once for
	// each element, in blocks that fit the caches, on the goroutines that Each uses, and must not keep its
	// arguments. May be nil if Vec is empty.
	Finish func(lo, hi int, total []float64, headers [][]byte, out []float32) (sum uint64)

	// Align, if above 1, makes each range that Finish gets begin at a multiple of it, for results that depend on blocks of elements.
	// It divides 2048 and the number of elements of a full segment, and is the same on all ranks.
	Align int

	// Final, if not nil, is called with each range [lo, hi) of Out as soon as its result is available, in any
	// order, before the op is complete. Out may still be read by senders, so Final must not change it. It is
	// called from inside the Reducer's methods and must not call them.
	Final func(lo, hi int)

	// Each calls do(0) to do(n-1), in any order, possibly in parallel, and returns when all have returned.
	// It runs Finish for several segments. If Each is nil, they run sequentially; otherwise, tasks may also call Finish and Each
	// concurrently: see Reducer.Defer.
	Each func(n int, do func(i int))
}

// Emit sends a frame to some ranks. Frames for one rank arrive in the order in which they were emitted.
// Both arguments are valid until Emit returns, but the payload of a Reduce, Gather or Share stays in place
// and unchanged until the op is complete, or a Short one until the rank has received it.
type Emit func(to []int, f Frame)

// Reducer is one rank's part in all ops of one view, one op after another. Its methods must be called from
// one goroutine at a time. To abort an op, drop the reducer.
type Reducer struct {
	cfg       Config
	allowed   []Algorithm
	schedules [numAlgorithms]*routes // created on first use

	op       Op
	seq      uint64 // of op; 0 before the first one
	busy     bool   // op is started and not complete
	plan     *routes
	trees    []Place   // by chunk of the op
	segments []segment // of all chunks, in order
	first    []int     // by chunk, with one entry more: index of its first segment
	ordered  []int     // indices of segments in the order of their elements
	received []bool    // by segment and child: its sum has arrived; see segment.children
	waiting  int       // missing headers plus segments without a result; the op is complete at 0
	total    uint64    // sum of the integers of all segments finished so far, on any rank

	headers        [][]byte // by rank; storage is reused from op to op
	arrived        []bool   // by rank: headers has the one of this op
	pieces         []int    // by rank: the leading pieces of its header that have arrived; see Config.SplitHeaders
	missingHeaders int
	models         []Model // by rank, from its last header
	ownModel       Model   // sent with this rank's next header

	totals    []int // segments whose total is here and not finished
	deferFrom int   // a task with at least this many elements is deferred
	deferred  []*Task
	freeTasks []*Task

	held         []heldFrame // frames of op seq+1
	heldFrom     []heldSize  // by rank: size of what is held from it
	freePartials [][]float64 // for segment.partial and held frames
	to           [1]int
}

// segment is a part of the vector that one frame carries.
type segment struct {
	chunk, lo, hi int
	notReady      int       // elements that the caller has not declared ready
	summands      int       // summands that are still to be added, this rank's own one included
	children      int       // index in Reducer.received of the first child's entry; those of the others follow
	partial       []float64 // sum of what could not be added to the local summand yet (see acceptSummand), or nil
	sent          bool      // the local summand is added, or sent
	short         bool      // the local summand is in Op.Out; see Op.Short
	busy          bool      // a Task uses the local summand, or stores the result
	done          bool      // the result is here
}

// New returns a reducer that has not started an op. It panics if cfg is not valid.
func New(cfg Config) *Reducer {
	if err := cfg.Validate(); err != nil {
		panic(err.Error())
	}
	r := &Reducer{
		cfg:       cfg.withDefaults(),
		allowed:   Algorithms(cfg.World, cfg.Zones),
		headers:   make([][]byte, cfg.World),
		arrived:   make([]bool, cfg.World),
		pieces:    make([]int, cfg.World),
		models:    make([]Model, cfg.World),
		deferFrom: math.MaxInt,
		heldFrom:  make([]heldSize, cfg.World),
	}
	return r
}

// Seq returns the number of the op last started, 0 before the first.
func (r *Reducer) Seq() uint64 { return r.seq }

// Done reports whether the op last started is complete. Then Out has the result, and Vec and Out belong to
// the caller again. The headers of all ranks, by rank, are valid until the next Start.
func (r *Reducer) Done() (headers [][]byte, ok bool) {
	if r.busy || r.seq == 0 {
		return nil, false
	}
	return r.headers, true
}

// Total returns the sum mod 2^64 of the totals of all elements, valid as long as Done's headers. Finish has
// computed it, segment by segment, on the ranks that own them.
func (r *Reducer) Total() uint64 { return r.total }

// Algorithm returns the schedule of the op last started, Auto before the first.
func (r *Reducer) Algorithm() Algorithm {
	if r.plan == nil {
		return Auto
	}
	return r.plan.Algorithm
}

// Start begins the next op and processes the frames of it that have arrived already. An error means that
// peer from violated the protocol; the reducer must then be discarded. Start panics if an op is in progress or if
// op is not valid.
func (r *Reducer) Start(op Op, emit Emit) (from int, err error) {
	r.check(op)
	r.reset(op)
	if !op.Open {
		r.head(op.Header, emit)
		r.readyAll(emit)
		r.finishTotals(emit)
		r.completeIfDone()
	}
	return r.acceptHeld(emit)
}

// check panics if op is not valid.
func (r *Reducer) check(op Op) {
	switch {
	case r.busy:
		panic(fmt.Sprintf("allreduce: op %d started while op %d is in progress", op.Seq, r.seq))
	case op.Seq != r.seq+1:
		panic(fmt.Sprintf("allreduce: op %d started after op %d", op.Seq, r.seq))
	case len(op.Vec) != len(op.Out):
		panic(fmt.Sprintf("allreduce: op %d: %d elements in, %d out", op.Seq, len(op.Vec), len(op.Out)))
	case len(op.Vec) > r.cfg.MaxElements:
		panic(fmt.Sprintf("allreduce: op %d: %d elements, at most %d", op.Seq, len(op.Vec), r.cfg.MaxElements))
	case op.Open && op.Header != nil:
		panic(fmt.Sprintf("allreduce: op %d: open, but with a header", op.Seq))
	case op.Open && op.Express:
		panic(fmt.Sprintf("allreduce: op %d: both open and express", op.Seq))
	case op.Finish == nil && len(op.Vec) > 0:
		panic(fmt.Sprintf("allreduce: op %d: Finish is missing", op.Seq))
	case op.Align > 1 && (finishBlock%op.Align != 0 || r.cfg.SegmentBytes/8%op.Align != 0):
		panic(fmt.Sprintf("allreduce: op %d: segments of %d bytes can't be aligned to %d elements", op.Seq, r.cfg.SegmentBytes, op.Align))
	case op.Algorithm != Auto && !slices.Contains(r.allowed, op.Algorithm):
		panic(fmt.Sprintf("allreduce: op %d: %v is not possible in a world of %d", op.Seq, op.Algorithm, r.cfg.World))
	}
}

// reset makes op the op in progress.
func (r *Reducer) reset(op Op) {
	a := r.Choose(op.Algorithm, len(op.Vec))
	if r.schedules[a] == nil {
		r.schedules[a] = newRoutes(a, r.cfg)
	}
	r.plan = r.schedules[a]
	r.op, r.seq, r.busy = op, op.Seq, true
	r.total = 0
	r.awaitHeaders()
	r.makeSegments()
	r.waiting = r.cfg.World + len(r.segments)
}

// makeSegments splits the op's vector into segments.
func (r *Reducer) makeSegments() {
	n, align := len(r.op.Vec), max(1, r.op.Align) // the layout counts blocks of align elements
	chunks := numChunks(r.plan.Algorithm, n, r.cfg.World, r.cfg.SegmentBytes)
	l := layout{n: (n + align - 1) / align, chunks: chunks, segment: r.cfg.SegmentBytes / 8 / align}
	r.trees = r.trees[:0]
	r.segments, r.first, r.ordered = r.segments[:0], r.first[:0], r.ordered[:0]
	entries := 0
	for c := range chunks {
		r.trees = append(r.trees, r.plan.Chunks[c*len(r.plan.Chunks)/chunks]) // the owners are evenly spaced
		r.first = append(r.first, len(r.segments))
		children := len(r.summands(c))
		for s := range l.segments(c) {
			lo, hi := l.slice(c, s)
			lo, hi = lo*align, min(hi*align, n)
			r.ordered = append(r.ordered, len(r.segments))
			r.segments = append(r.segments, segment{chunk: c, lo: lo, hi: hi, notReady: hi - lo, summands: 1 + children, children: entries})
			entries += children
		}
	}
	slices.SortFunc(r.ordered, func(i, j int) int { return r.segments[i].lo - r.segments[j].lo })
	r.first = append(r.first, len(r.segments))
	r.received = append(r.received[:0], make([]bool, entries)...)
}

// summands lists the ranks that send summands of chunk c to this one.
func (r *Reducer) summands(c int) []int {
	if r.plan.Algorithm == Exchange {
		return r.otherRanks()
	}
	return r.trees[c].Children
}

// otherRanks lists all other ranks, in an Exchange.
func (r *Reducer) otherRanks() []int { return r.plan.Heads[r.cfg.Rank].Children }

// Ready marks elements [lo, hi) of an Open op as final. Each element must be marked exactly once.
func (r *Reducer) Ready(lo, hi int, emit Emit) {
	outOfRange := lo < 0 || hi < lo || hi > len(r.op.Vec)
	if !r.busy || !r.op.Open || outOfRange {
		panic(fmt.Sprintf("allreduce: op %d: elements %d to %d are ready, but no op waits for them", r.seq, lo, hi))
	}
	first, _ := slices.BinarySearchFunc(r.ordered, lo, func(i, lo int) int { return r.segments[i].hi - lo - 1 }) // that ends after lo
	for _, i := range r.ordered[first:] {
		s := &r.segments[i]
		if s.lo >= hi {
			break
		}
		if s.notReady -= min(hi, s.hi) - max(lo, s.lo); s.notReady < 0 {
			panic(fmt.Sprintf("allreduce: op %d: some of the elements %d to %d were ready before", r.seq, lo, hi))
		} else if s.notReady == 0 {
			r.ready(i, emit)
		}
	}
	r.finishTotals(emit)
	r.completeIfDone()
}

// readyAll declares all elements ready. It starts with the chunk after this rank's and alternates between
// chunks, so that all links are busy and ranks start with different chunks.
func (r *Reducer) readyAll(emit Emit) {
	chunks := len(r.trees)
	for k, some := 0, true; some; k++ {
		some = false
		for c := range chunks {
			c = (r.cfg.Rank + 1 + c) % chunks
			if i := r.first[c] + k; i < r.first[c+1] {
				some = true
				r.segments[i].notReady = 0
				r.ready(i, emit)
			}
		}
	}
}

// ready adds or sends the local summand of a segment.
func (r *Reducer) ready(i int, emit Emit) {
	s := &r.segments[i]
	s.sent, s.short = true, r.op.Short != nil && r.op.Short()
	if r.plan.Algorithm == Exchange {
		r.lengthen(s) // the result gets to Out while the others may still read the summand
		if others := r.otherRanks(); len(others) > 0 {
			emit(others, r.frame(Share, r.cfg.Rank, i, wire64(r.op.Vec[s.lo:s.hi])))
		}
	}
	r.added(i, emit)
}

// added counts one summand of a segment. After the last one, it sends the sum on.
func (r *Reducer) added(i int, emit Emit) {
	s := &r.segments[i]
	if s.summands--; s.summands > 0 {
		return
	}
	switch {
	case r.trees[s.chunk].Parent < 0: // the owner adds the partial sum while it finishes the total
		r.totals = append(r.totals, i)
	case s.partial != nil:
		s.busy = true
		_ = r.perform(r.newTask(foldPartial, i), emit) // only a task for a received frame can fail
	default:
		r.sendSum(i, emit)
	}
}

// sendSum sends the complete sum of a segment to the parent.
func (r *Reducer) sendSum(i int, emit Emit) {
	s := &r.segments[i]
	f := r.frame(Reduce, s.chunk, i, wire64(r.op.Vec[s.lo:s.hi]))
	if s.short {
		f.Encoding, f.Payload = Short, wire32(r.op.Out[s.lo:s.hi])
	}
	r.to[0] = r.trees[s.chunk].Parent
	emit(r.to[:], f)
}

// frame returns a frame of the op in progress, about the i-th segment.
func (r *Reducer) frame(kind Kind, chunk, i int, payload []byte) Frame {
	f := Frame{
		Fence: r.cfg.Fence, Seq: r.seq, Express: r.op.Express,
		Kind: kind, Algorithm: r.plan.Algorithm, Chunk: uint32(chunk), Payload: payload,
	}
	if kind != Header {
		f.Segment = uint32(i - r.first[r.segments[i].chunk])
	}
	return f
}
