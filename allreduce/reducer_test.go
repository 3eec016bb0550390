package allreduce

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// The tests run a whole world in one goroutine: every link is a queue, and the order in which links deliver is drawn,
// so a seed reproduces a schedule.

var testFence = Fence{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}

// node is one rank with its links to the others.
type node struct {
	rank  int
	sum   *Reducer
	links [][]func() []byte // by rank: frames under way to it, which return their wire form
	ops   uint64            // ops completed

	vec     []float64
	out     []float32
	short   bool        // the summand is in out
	done    []bool      // elements passed to Finish
	seen    []string    // headers passed to Finish
	ready   [][2]int    // ranges of an open op that are not declared yet
	mute    bool        // the header of an open op is not passed yet
	packs   func() bool // reports whether to encode the next frame in fewer bytes; nil never
	tasks   []pending   // that the reducer has deferred
	emitted []window    // payloads that must not change until the op is complete
}

// pending is a deferred task.
type pending struct {
	*Task
	ran bool
}

// advance runs or completes the i-th pending task.
func (n *node) advance(i int) error {
	p := &n.tasks[i]
	if !p.ran {
		p.Run()
		p.ran = true
		return nil
	}
	t := p.Task
	n.tasks = slices.Delete(n.tasks, i, i+1)
	_, err := n.sum.Complete(t, n.emit)
	return err
}

// window is an emitted payload with a copy of it.
type window struct{ now, then []byte }

type world struct {
	nodes []*node
	op    func(seq uint64) Op // length, algorithm, and how it is started

	spoilVec  func(rank int, vec []float64) // called before the reducer gets it
	spoilWire func(rank int, f Frame)       // called before rank receives it
	shuffle   func(n int) int               // returns a number below n; nil returns 0
}

func newWorld(size, segmentBytes int, zones []int, op func(uint64) Op) *world {
	w := &world{op: op}
	for rank := range size {
		cfg := Config{Rank: rank, World: size, Fence: testFence, Zones: zones, SegmentBytes: segmentBytes, MaxElements: 1000}
		w.nodes = append(w.nodes, &node{rank: rank, sum: New(cfg), links: make([][]func() []byte, size)})
		meshed(w.nodes[rank].sum)
	}
	return w
}

// meshed makes a reducer believe that all links of all ranks are up.
func meshed(r *Reducer) {
	for rank := range r.models {
		r.models[rank] = linked
	}
	r.Linked()
}

// plainly returns an op of n elements that is not Open.
func plainly(a Algorithm, n int) func(uint64) Op {
	return func(uint64) Op { return Op{Algorithm: a, Vec: make([]float64, n)} }
}

func header(rank int, seq uint64) string {
	return strings.Repeat(fmt.Sprintf("%d@%d.", rank, seq), rank+1)
}

// summand returns an integer, so that sums are exact in float64 and in float32.
func summand(rank int, seq uint64, i int) float64 { return float64(i*(rank+1)) - float64(seq) }

// total returns the sum mod 2^64 of the summands of all ranks.
func (w *world) total(seq uint64) (sum uint64) {
	for rank := range w.nodes {
		for i := range w.op(seq).Vec {
			sum += uint64(int64(summand(rank, seq, i)))
		}
	}
	return sum
}

func (w *world) start(rank int) error {
	n := w.nodes[rank]
	seq := n.sum.Seq() + 1
	op := w.op(seq)
	length := len(op.Vec)
	n.vec, n.out, n.done, n.seen = make([]float64, length), make([]float32, length), make([]bool, length), nil
	op.Seq, op.Vec, op.Out, op.Finish = seq, n.vec, n.out, n.finish
	n.short = w.draw(2) > 0
	op.Short = func() bool { return n.short }
	if op.Open {
		for i := range n.vec {
			n.vec[i] = math.NaN() // must not be read yet
		}
		n.mute, n.ready = true, nil
		for lo := 0; lo < length; {
			hi := min(length, lo+1+w.draw(length))
			n.ready = append(n.ready, [2]int{lo, hi})
			lo = hi
		}
	} else {
		w.fill(n, 0, length, seq)
		op.Header = []byte(header(rank, seq))
	}
	from, err := n.sum.Start(op, n.emit)
	if err != nil {
		return fmt.Errorf("because of rank %d: %w", from, err)
	}
	return nil
}

func (w *world) draw(n int) int {
	if w.shuffle == nil {
		return 0
	}
	return w.shuffle(n)
}

func (w *world) fill(n *node, lo, hi int, seq uint64) {
	for i := lo; i < hi; i++ {
		if n.vec[i] = summand(n.rank, seq, i); n.short {
			n.out[i], n.vec[i] = float32(n.vec[i]), math.NaN()
		}
	}
	if w.spoilVec != nil {
		w.spoilVec(n.rank, n.vec)
	}
}

// declare declares a part of an open op ready.
func (w *world) declare(n *node) {
	seq := n.sum.Seq()
	if k := w.draw(len(n.ready) + 1); n.mute && (k == len(n.ready) || len(n.ready) == 0) {
		n.mute = false
		n.sum.Head([]byte(header(n.rank, seq)), n.emit)
	} else {
		k = min(k, len(n.ready)-1)
		r := n.ready[k]
		n.ready = slices.Delete(n.ready, k, k+1)
		w.fill(n, r[0], r[1], seq)
		n.sum.Ready(r[0], r[1], n.emit)
	}
}

// finish doubles the total, so elements that were never finished show.
func (n *node) finish(lo, hi int, total []float64, headers [][]byte, out []float32) uint64 {
	if len(total) != hi-lo || len(out) != hi-lo || &out[0] != &n.out[lo] {
		panic("finish: wrong windows")
	}
	n.seen = n.seen[:0]
	for _, h := range headers {
		n.seen = append(n.seen, string(h))
	}
	if slices.Contains(n.done[lo:hi], true) {
		panic("finish: an element was finished before")
	}
	for i := lo; i < hi; i++ {
		n.done[i] = true
	}
	return kernel.Narrow(out, total, 2)
}

// plain is a Finish that converts each total as it is.
func plain(_, _ int, total []float64, _ [][]byte, out []float32) uint64 {
	return kernel.Narrow(out, total, 1)
}

func (n *node) emit(to []int, f Frame) {
	if f.Kind != Header && f.Encoding != Short {
		n.emitted = append(n.emitted, window{f.Payload, slices.Clone(f.Payload)})
	}
	send := func(rank int, f Frame) {
		wire := f.Append(nil)
		n.links[rank] = append(n.links[rank], func() []byte { return wire })
	}
	if f.Encoding == Short && n.packs != nil && n.packs() {
		f = f.Lengthen(make([]byte, f.RawSize()))
	}
	for _, rank := range to {
		if f.Encoding == Short { // it must not change before it is read
			n.links[rank] = append(n.links[rank], func() []byte { return f.Append(nil) })
			continue
		}
		if short := make([]byte, len(f.Payload)/2); n.packs != nil && n.packs() && f.Shorten(short) {
			s := f
			s.Encoding, s.Payload = Short, short
			send(rank, s)
			continue
		}
		if n.packs != nil && n.packs() {
			p, err := f.Pack(nil)
			if err != nil {
				panic(err)
			}
			if p.Encoding == Packed && len(p.Payload) > f.PackedSize() {
				panic("more than the most")
			}
			send(rank, p)
			continue
		}
		send(rank, f)
	}
}

// deliver delivers the oldest frame of a link.
func (w *world) deliver(from, to int) error {
	wire := w.nodes[from].links[to][0]()
	w.nodes[from].links[to] = w.nodes[from].links[to][1:]
	f, err := ParseFrame(wire)
	if err != nil {
		return err
	}
	if w.spoilWire != nil {
		w.spoilWire(to, f)
	}
	if w.shuffle != nil {
		if f, err = inPieces(wire, w.shuffle); err != nil {
			return err
		}
	}
	n := w.nodes[to]
	if !n.owedOrEarly(from, f) {
		return fmt.Errorf("Owes of rank %d does not know that rank %d owes %v", to, from, f)
	}
	err = n.sum.Receive(from, f, n.emit)
	if len(n.sum.deferred) == 0 {
		clear(wire) // only a task may keep the payload
	}
	return err
}

// inPieces cuts a frame's payload at arbitrary places, as a link may.
func inPieces(wire []byte, draw func(int) int) (Frame, error) {
	pieces := [][]byte{wire}
	for range draw(4) {
		last := pieces[len(pieces)-1]
		from := 0
		if len(pieces) == 1 {
			from = FrameOverhead
		}
		cut := from + draw(len(last)-from+1)
		pieces = append(pieces[:len(pieces)-1], last[:cut], last[cut:])
	}
	return ParsePieces(pieces)
}

func (n *node) owedOrEarly(from int, f Frame) bool {
	return f.Seq != n.sum.Seq() || n.sum.Owes(from) > Nothing
}

// verify checks a completed op against the plain sum.
func (w *world) verify(t *rapid.T, rank int) {
	n := w.nodes[rank]
	headers, ok := n.sum.Done()
	if !ok {
		t.Fatalf("rank %d: no result", rank)
	}
	seq := n.sum.Seq()
	if got, want := n.sum.Total(), w.total(seq); got != want {
		t.Fatalf("rank %d, op %d: the totals add up to %x, all summands to %x", rank, seq, got, want)
	}
	for from, h := range headers {
		if string(h) != header(from, seq) {
			t.Fatalf("rank %d, op %d: header of rank %d is %q", rank, seq, from, h)
		}
	}
	if n.seen != nil && len(n.seen) > 0 == w.op(seq).Eager {
		t.Fatalf("rank %d, op %d: Finish saw %d headers", rank, seq, len(n.seen))
	}
	for i, got := range n.out {
		var want float64
		for from := range w.nodes {
			want += summand(from, seq, i)
		}
		if got != float32(2*want) {
			t.Fatalf("rank %d, op %d, %v: out[%d] = %v, want %v", rank, seq, n.sum.Algorithm(), i, got, 2*want)
		}
	}
	for _, l := range n.emitted {
		if !bytes.Equal(l.now, l.then) {
			t.Fatalf("rank %d, op %d, %v: what was emitted has changed before the op was done", rank, seq, n.sum.Algorithm())
		}
	}
	n.emitted = nil
	n.ops++
}

// drawWorld draws a number of ranks, and their zones.
func drawWorld(t *rapid.T) (size int, zones []int) {
	size = rapid.SampledFrom([]int{1, 2, 3, 4, 5, 6, 7, 8, 9, MaxMesh + 1}).Draw(t, "world")
	if rapid.Bool().Draw(t, "zoned") {
		zones = rapid.SliceOfN(rapid.IntRange(0, 2), size, size).Draw(t, "zones")
	}
	return size, zones
}

func TestEveryRankGetsTheSumAndAllHeadersInAnyOrderOfDelivery(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size, zones := drawWorld(t)
		algorithms := append(Algorithms(size, zones), Auto)
		var ops []Op
		for range rapid.IntRange(1, 4).Draw(t, "ops") {
			ops = append(ops, Op{
				Vec:       make([]float64, rapid.IntRange(0, 200).Draw(t, "length")),
				Algorithm: rapid.SampledFrom(algorithms).Draw(t, "algorithm"),
				Open:      rapid.Bool().Draw(t, "open"), Eager: rapid.Bool().Draw(t, "eager"),
			})
		}
		segment := 8*rapid.IntRange(1, 30).Draw(t, "segment") + rapid.IntRange(0, 7).Draw(t, "odd bytes")
		w := newWorld(size, segment, zones, func(seq uint64) Op { return ops[seq-1] })
		if rapid.Bool().Draw(t, "split headers") {
			for _, n := range w.nodes {
				n.sum.cfg.SplitHeaders = true
			}
		}
		order := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "order"), 0)) // thousands of draws of rapid would take most of the time
		w.shuffle = func(n int) int { return order.IntN(max(1, n)) }
		if rapid.Bool().Draw(t, "packed") {
			for _, n := range w.nodes {
				n.packs = func() bool { return w.shuffle(2) > 0 }
			}
		}
		if rapid.Bool().Draw(t, "deferred") {
			for _, n := range w.nodes {
				n.sum.deferFrom = 0
			}
			for i := range ops {
				ops[i].Each = func(n int, do func(int)) {
					for i := range n {
						do(i)
					}
				}
			}
		}
		late := rapid.Bool().Draw(t, "links come late")
		for rank, n := range w.nodes {
			if late {
				clear(n.sum.models)
			}
			n.sum.SetModel(Model(rapid.Uint64().Draw(t, fmt.Sprint("model of ", rank))))
		}
		for !w.complete(uint64(len(ops))) {
			w.move(t, uint64(len(ops)))
		}
		for rank, n := range w.nodes {
			if slices.ContainsFunc(n.links, func(l []func() []byte) bool { return len(l) > 0 }) || len(n.sum.held) > 0 {
				t.Fatalf("rank %d: superfluous frames sent, or %d held", rank, len(n.sum.held))
			}
		}
	})
}

func (w *world) complete(ops uint64) bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.ops < ops })
}

// move performs one of the possible events, drawn at random.
func (w *world) move(t *rapid.T, ops uint64) {
	var moves []func() error
	var ranks []int
	can := func(rank int, do func() error) { moves, ranks = append(moves, do), append(ranks, rank) }
	for rank, n := range w.nodes {
		if n.ops < ops && n.sum.Seq() == n.ops {
			can(rank, func() error { return w.start(rank) })
		}
		if n.mute || len(n.ready) > 0 {
			can(rank, func() error { w.declare(n); return nil })
		}
		for i := range n.tasks {
			can(rank, func() error { return n.advance(i) })
		}
		for to, l := range n.links {
			if len(l) > 0 {
				can(to, func() error { return w.deliver(rank, to) })
			}
		}
	}
	pick := w.shuffle(len(moves))
	rank := ranks[pick]
	if err := moves[pick](); err != nil {
		t.Fatalf("rank %d: %v", rank, err)
	}
	n := w.nodes[rank]
	for t := n.sum.NextTask(); t != nil; t = n.sum.NextTask() {
		n.tasks = append(n.tasks, pending{Task: t})
	}
	if _, done := n.sum.Done(); done && n.sum.Seq() > n.ops {
		w.verify(t, rank)
	}
}

// play runs one op to its end, with a fixed order of events. It calls count, unless that is nil, for each frame.
func (w *world) play(count func(from, to int, f Frame)) error {
	for rank := range w.nodes {
		if err := w.start(rank); err != nil {
			return err
		}
	}
	for moved := true; moved; {
		moved = false
		for from, n := range w.nodes {
			for to := range n.links {
				for len(n.links[to]) > 0 {
					moved = true
					if count != nil {
						if f, err := ParseFrame(n.links[to][0]()); err == nil {
							count(from, to, f)
						}
					}
					if err := w.deliver(from, to); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

// flips draws a bit to flip in one element, and reports whether that gives another integer. A fraction may get lost in
// the next addition, which does no harm.
func flips(t *rapid.T, x float64) (flipped float64, another bool) {
	bit := rapid.IntRange(0, 63).Draw(t, "bit")
	y := math.Float64frombits(math.Float64bits(x) ^ 1<<bit)
	return y, y != x && y == math.Trunc(y) && math.Abs(y) < 1<<52
}

// right reports whether the op has the right result on every rank.
func (w *world) right(n *node) bool {
	for i := range w.op(1).Vec {
		var want float64
		for from := range w.nodes {
			want += summand(from, 1, i)
		}
		if n.out[i] != float32(2*want) {
			return false
		}
	}
	return true
}

func TestABitFlipChangesTheSumOfTheTotals(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		length := rapid.IntRange(1, 60).Draw(t, "length")
		size, zones := drawWorld(t)
		a := rapid.SampledFrom(Algorithms(size, zones)).Draw(t, "algorithm")
		w := newWorld(size, 8*rapid.IntRange(1, 8).Draw(t, "segment"), zones, plainly(a, length))
		victim := rapid.IntRange(0, len(w.nodes)-1).Draw(t, "victim")
		done, another := false, false
		wired := len(w.nodes) > 1 && rapid.Bool().Draw(t, "on the wire")
		if wired {
			w.spoilWire = func(rank int, f Frame) {
				if done || rank != victim || f.Kind != Reduce && f.Kind != Share {
					return
				}
				var x float64
				x, another = flips(t, float64At(f.Payload))
				binary.LittleEndian.PutUint64(f.Payload, math.Float64bits(x))
				done = true
			}
		} else {
			w.spoilVec = func(rank int, vec []float64) {
				if rank == victim {
					i := rapid.IntRange(0, length-1).Draw(t, "element")
					vec[i], another = flips(t, vec[i])
				}
			}
		}
		if err := w.play(nil); err != nil {
			t.Fatal(err)
		}
		for rank, n := range w.nodes {
			_, ok := n.sum.Done()
			hit := another && (a != Exchange || !wired || rank == victim) // in an Exchange only the rank that received the error sees it
			if same := n.sum.Total() == w.total(1); !ok || same && (hit || !w.right(n)) {
				t.Fatalf("rank %d: complete %v, the totals' sum is that of the summands, the result is right: %v", rank, ok, w.right(n))
			}
			if n.sum.Total() != w.nodes[0].sum.Total() && a != Exchange {
				t.Fatalf("ranks 0 and %d have sums %x and %x", rank, n.sum.Total(), w.nodes[0].sum.Total())
			}
		}
	})
}

func TestBytesSentMatchTheDocumentation(t *testing.T) {
	const length = 720
	for size := 2; size <= 6; size++ {
		zones := make([]int, size)
		for i := range zones {
			zones[i] = i * 2 / size
		}
		for _, a := range Algorithms(size, zones) {
			w := newWorld(size, 64, zones, plainly(a, length))
			sent := make([]int, size) // bytes of elements by rank
			far := 0                  // of them to the other zone
			for _, n := range w.nodes {
				n.sum.cfg.MaxElements = length
			}
			if err := w.play(func(from, to int, f Frame) {
				if f.Kind == Header {
					return
				}
				sent[from] += len(f.Payload)
				if zones[from] != zones[to] {
					far += len(f.Payload)
				}
			}); err != nil {
				t.Fatal(err)
			}
			most := slices.Max(sent)
			want := map[Algorithm]int{
				Ring: 12 * length * (size - 1) / size, Direct: 12 * length * (size - 1) / size, Binomial: 12 * length * (size - 1) / size,
				Exchange: 8 * length * (size - 1), TwoLevel: most,
			}[a]
			if most != want {
				t.Errorf("%v of %d: the busiest rank sends %d bytes, want %d", a, size, most, want)
			}
			if want := 12 * length; a == TwoLevel && far != want {
				t.Errorf("%v of %d: %d bytes cross zones, want %d", a, size, far, want)
			}
		}
	}
}

func TestTheSchedulesOfAllRanksFitTogether(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(1, 40).Draw(t, "world")
		var zones []int
		if rapid.Bool().Draw(t, "zoned") {
			zones = rapid.SliceOfN(rapid.IntRange(0, 3), size, size).Draw(t, "zones")
		}
		a := rapid.SampledFrom(Algorithms(size, zones)).Draw(t, "algorithm")
		all := make([]Schedule, size)
		links := make([][]int, size)
		for rank := range all {
			all[rank] = NewSchedule(a, rank, size, zones)
			links[rank] = peersOf(rank, size, zones)
		}
		tree := func(what string, place func(rank int) Place) {
			for rank := range size {
				p := place(rank)
				for _, c := range p.Children {
					if q := place(c); q.Parent != rank || q.Root != p.Root {
						t.Fatalf("%v, %s: rank %d has child %d, whose parent is %d", a, what, rank, c, q.Parent)
					}
				}
				for _, n := range append([]int{p.Parent}, p.Children...) {
					if n >= 0 && !slices.Contains(links[rank], n) {
						t.Fatalf("%v, %s: rank %d has no link to %d", a, what, rank, n)
					}
				}
				steps := 0
				for at := rank; at != p.Root; at = place(at).Parent {
					if up := place(at).Parent; up < 0 || !slices.Contains(place(up).Children, at) {
						t.Fatalf("%v, %s: rank %d is no child of its parent %d", a, what, at, up)
					}
					if steps++; steps >= size {
						t.Fatalf("%v, %s: rank %d has no path to the root", a, what, rank)
					}
				}
			}
		}
		for q := range size {
			tree(fmt.Sprint("header ", q), func(rank int) Place { return all[rank].Heads[q] })
			if all[q].Heads[q].Parent != -1 || all[0].Heads[q].Root != q {
				t.Fatalf("%v: the header of rank %d does not start there", a, q)
			}
		}
		for c := range all[0].Chunks {
			if a != Exchange {
				tree(fmt.Sprint("chunk ", c), func(rank int) Place { return all[rank].Chunks[c] })
			}
		}
		for rank := range size {
			for _, p := range links[rank] {
				if !slices.Contains(links[p], rank) || Opens(rank, p, size) == Opens(p, rank, size) {
					t.Fatalf("both ranks open the link between %d and %d, or neither", rank, p)
				}
			}
			if right := (rank + 1) % size; size > 2 && !Opens(rank, right, size) {
				t.Fatalf("no rank opens a link to rank %d", right)
			}
		}
	})
}

// three returns rank 1 of three, with 12 elements in segments of two, so each chunk has two segments. In the ring this
// rank receives sums of chunk 1 from rank 0, and starts those of chunks 0 and 2.
func three(t testing.TB, a Algorithm, started bool) *Reducer {
	r := New(Config{Rank: 1, World: 3, Fence: testFence, SegmentBytes: 16, MaxElements: 12, MaxHeader: 4})
	if started {
		startThree(t, r, a)
	}
	return r
}

func nowhere([]int, Frame) {}

func startThree(t testing.TB, r *Reducer, a Algorithm) {
	op := Op{Seq: r.Seq() + 1, Algorithm: a, Vec: make([]float64, 12), Out: make([]float32, 12), Finish: plain}
	if from, err := r.Start(op, nowhere); err != nil {
		t.Fatalf("because of rank %d: %v", from, err)
	}
}

func frameOf(a Algorithm, kind Kind, chunk, segment uint32, payload int) Frame {
	return Frame{Fence: testFence, Seq: 1, Kind: kind, Algorithm: a, Chunk: chunk, Segment: segment, Payload: make([]byte, payload)}
}

func with(f Frame, change func(*Frame)) Frame {
	change(&f)
	return f
}

func TestUnexpectedFramesAreRejected(t *testing.T) {
	reduce := frameOf(Direct, Reduce, 1, 0, 16) // from rank 0 or 2
	gather := frameOf(Direct, Gather, 0, 0, 8)  // from rank 0
	head := frameOf(Direct, Header, 0, 0, 4)    // from rank 0
	share := frameOf(Exchange, Share, 0, 0, 16) // from rank 0
	for name, c := range map[string]struct {
		from   int
		before []Frame
		frame  Frame
		want   string
	}{
		"another view":               {frame: with(reduce, func(f *Frame) { f.Fence[3]++ }), want: "this view is 01020304"},
		"no part of an op":           {frame: with(reduce, func(f *Frame) { f.Kind = Closing }), want: "does not belong to an op"},
		"no algorithm":               {frame: with(reduce, func(f *Frame) { f.Algorithm = Auto }), want: "no algorithm"},
		"another algorithm":          {frame: with(reduce, func(f *Frame) { f.Algorithm = Ring }), want: "op 1 of 12 elements uses the direct algorithm on this rank"},
		"a chunk too many":           {frame: with(reduce, func(f *Frame) { f.Chunk = 3 }), want: "chunk index out of range for 3 chunks"},
		"a huge chunk":               {frame: with(reduce, func(f *Frame) { f.Chunk = math.MaxUint32 }), want: "chunk index out of range for 3 chunks"},
		"an op of the past":          {frame: with(reduce, func(f *Frame) { f.Seq = 0 }), want: "op 1 is in progress"},
		"two ops ahead":              {frame: with(reduce, func(f *Frame) { f.Seq = 3 }), want: "op 1 is in progress"},
		"a result of the next op":    {frame: with(gather, func(f *Frame) { f.Seq = 2 }), want: "result received before rank 1 sent its contribution"},
		"a sum of another's chunk":   {frame: with(reduce, func(f *Frame) { f.Chunk = 0 }), want: "rank 1 expects no contribution to it from rank 0"},
		"a result of another":        {from: 2, frame: gather, want: "expects it from rank 0, not from 2"},
		"a result of the own chunk":  {frame: with(gather, func(f *Frame) { f.Chunk = 1 }), want: "expects it from rank -1"},
		"the own header":             {frame: with(head, func(f *Frame) { f.Chunk = 1 }), want: "expects it from rank -1"},
		"another's header":           {from: 2, frame: head, want: "expects it from rank 0, not from 2"},
		"a sum again":                {before: []Frame{reduce}, frame: reduce, want: "duplicate frame"},
		"a result again":             {before: []Frame{gather}, frame: gather, want: "duplicate frame"},
		"a header again":             {before: []Frame{head}, frame: head, want: "duplicate header from rank 0"},
		"a header in parts":          {frame: with(head, func(f *Frame) { f.Segment = 1 }), want: "duplicate header"},
		"a segment too many":         {frame: with(reduce, func(f *Frame) { f.Segment = 2 }), want: "segment index out of range for 2 segments"},
		"a huge segment":             {frame: with(gather, func(f *Frame) { f.Segment = math.MaxUint32 }), want: "segment index out of range for 2 segments"},
		"a short sum":                {frame: with(reduce, func(f *Frame) { f.Payload = f.Payload[:15] }), want: "2 elements of 8 bytes"},
		"a long sum":                 {frame: with(reduce, func(f *Frame) { f.Payload = make([]byte, 24) }), want: "2 elements of 8 bytes"},
		"a short result":             {frame: with(gather, func(f *Frame) { f.Payload = nil }), want: "2 elements of 4 bytes"},
		"a long result":              {frame: with(gather, func(f *Frame) { f.Payload = make([]byte, 9) }), want: "2 elements of 4 bytes"},
		"a long header":              {frame: with(head, func(f *Frame) { f.Payload = make([]byte, 5) }), want: "at most 4 bytes"},
		"a malformed packed sum":     {frame: with(reduce, func(f *Frame) { f.Encoding, f.Payload = Packed, []byte{1} }), want: "packing: "},
		"a packed result of none":    {frame: with(gather, func(f *Frame) { f.Encoding, f.Payload = Packed, nil }), want: "packing: "},
		"a sum that is elsewhere":    {frame: with(reduce, func(f *Frame) { f.Encoding = Shared }), want: "its payload is not in the frame"},
		"a short sum elsewhere":      {frame: with(reduce, func(f *Frame) { f.Encoding = SharedShort }), want: "its payload is not in the frame"},
		"a sum too long for float32": {frame: with(reduce, func(f *Frame) { f.Encoding = Short }), want: "2 elements of 4 bytes"},
		"a share":                    {frame: with(share, func(f *Frame) { f.Algorithm = Direct }), want: "invalid frame kind for the direct algorithm"},
		"a sum in an exchange":       {frame: with(reduce, func(f *Frame) { f.Algorithm = Exchange }), want: "invalid frame kind for the exchange algorithm"},
		"another's share":            {from: 2, frame: share, want: "unexpected sender, rank 2"},
		"a share again":              {before: []Frame{share}, frame: share, want: "duplicate frame"},
		"a result in an exchange":    {frame: with(gather, func(f *Frame) { f.Algorithm = Exchange }), want: "expects it from rank -1"},
		"a chunk in an exchange":     {frame: with(gather, func(f *Frame) { f.Algorithm, f.Chunk = Exchange, 1 }), want: "out of range for 1 chunks"},
		"a result too early":         {from: 2, frame: with(gather, func(f *Frame) { f.Algorithm, f.Chunk = Ring, 2 }), want: "result received before rank 1 sent its contribution"},
	} {
		t.Run(name, func(t *testing.T) {
			a := c.frame.Algorithm
			if a == Auto || name == "another algorithm" || name == "a share" {
				a = Direct
			}
			r := three(t, a, true)
			for _, f := range c.before {
				if err := r.Receive(c.from, f, nowhere); err != nil {
					t.Fatal(err)
				}
			}
			err := r.Receive(c.from, c.frame, nowhere)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.frame.String()) {
				t.Fatalf("got %v, want %q for %v", err, c.want, c.frame)
			}
		})
	}
}

func TestEarlyFramesAreHeldWithinBounds(t *testing.T) {
	reduce := frameOf(Direct, Reduce, 1, 0, 16)
	for name, c := range map[string]struct {
		frames []Frame
		want   string // of the last frame's rejection
	}{
		"two ops ahead":       {frames: []Frame{with(reduce, func(f *Frame) { f.Seq = 2 })}, want: "op 1 is next"},
		"a result":            {frames: []Frame{frameOf(Direct, Gather, 0, 0, 8)}, want: "result received before rank 1 sent its contribution"},
		"too many elements":   {frames: []Frame{frameOf(Direct, Reduce, 1, 0, 736)}, want: "an op of 12 elements"},
		"too many in the sum": {frames: slices.Repeat([]Frame{frameOf(Direct, Reduce, 1, 0, 120)}, 7), want: "an op of 12 elements"},
		"too many summands":   {frames: slices.Repeat([]Frame{reduce}, 10), want: "an op of 12 elements"},
		"too many headers":    {frames: slices.Repeat([]Frame{frameOf(Direct, Header, 0, 0, 0)}, 4), want: "an op of 12 elements"},
	} {
		t.Run(name, func(t *testing.T) {
			r := three(t, Auto, false)
			for i, f := range c.frames {
				err := r.Receive(0, f, nowhere)
				if last := i == len(c.frames)-1; last != (err != nil) {
					t.Fatalf("frame %d of %d: %v", i+1, len(c.frames), err)
				} else if last && !strings.Contains(err.Error(), c.want) {
					t.Fatalf("got %v, want %q", err, c.want)
				}
			}
			if err := r.Receive(2, reduce, nowhere); err != nil {
				t.Fatalf("another peer is rejected too: %v", err)
			}
		})
	}
}

func TestStartChecksHeldFramesAndReturnsTheirSender(t *testing.T) {
	r := three(t, Auto, false)
	for from, f := range []Frame{frameOf(Direct, Reduce, 1, 0, 16), 2: frameOf(Direct, Reduce, 1, 2, 16)} {
		if f.Kind != 0 {
			if err := r.Receive(from, f, nowhere); err != nil {
				t.Fatal(err)
			}
		}
	}
	from, err := r.Start(Op{Seq: 1, Algorithm: Direct, Vec: make([]float64, 12), Out: make([]float32, 12), Finish: plain}, nowhere)
	if err == nil || from != 2 || !strings.Contains(err.Error(), "segment index out of range for 2 segments") {
		t.Fatalf("rank %d: %v", from, err)
	}
}

func TestNothingIsFinishedBeforeAllHeadersAreThereUnlessEager(t *testing.T) {
	for _, eager := range []bool{false, true} {
		finished := 0
		r := New(Config{Rank: 1, World: 2, Fence: testFence, SegmentBytes: 8, MaxElements: 8})
		op := Op{
			Seq: 1, Algorithm: Direct, Vec: make([]float64, 4), Out: make([]float32, 4), Eager: eager,
			Finish: func(int, int, []float64, [][]byte, []float32) uint64 {
				finished++
				return 0
			},
		}
		if _, err := r.Start(op, nowhere); err != nil {
			t.Fatal(err)
		}
		for s := range uint32(2) {
			if err := r.Receive(0, frameOf(Direct, Reduce, 1, s, 8), nowhere); err != nil {
				t.Fatal(err)
			}
		}
		if (finished == 2) != eager {
			t.Fatalf("eager %v: %d finished without the other header", eager, finished)
		}
		if err := r.Receive(0, frameOf(Direct, Header, 0, 0, 0), nowhere); err != nil {
			t.Fatal(err)
		}
		if finished != 2 {
			t.Fatalf("%d segments finished, want 2", finished)
		}
	}
}

func TestInvalidCallsPanic(t *testing.T) {
	open := func(r *Reducer) {
		_, _ = r.Start(Op{Seq: 1, Open: true, Vec: make([]float64, 4), Out: make([]float32, 4), Finish: plain}, nowhere)
	}
	start := func(op Op) func(r *Reducer) { return func(r *Reducer) { _, _ = r.Start(op, nowhere) } }
	for name, do := range map[string]func(r *Reducer){
		"in progress":    func(r *Reducer) { startThree(t, r, Ring); startThree(t, r, Ring) },
		"seq":            start(Op{Seq: 2}),
		"lengths":        start(Op{Seq: 1, Vec: make([]float64, 1), Finish: plain}),
		"too long":       start(Op{Seq: 1, Vec: make([]float64, 13), Out: make([]float32, 13), Finish: plain}),
		"header":         start(Op{Seq: 1, Header: make([]byte, 5)}),
		"open header":    start(Op{Seq: 1, Header: make([]byte, 1), Open: true}),
		"no finish":      start(Op{Seq: 1, Vec: make([]float64, 1), Out: make([]float32, 1)}),
		"algorithm":      start(Op{Seq: 1, Algorithm: TwoLevel}),
		"head of no op":  func(r *Reducer) { r.Head(nil, nowhere) },
		"head twice":     func(r *Reducer) { open(r); r.Head(nil, nowhere); r.Head(nil, nowhere) },
		"ready in no op": func(r *Reducer) { r.Ready(0, 0, nowhere) },
		"ready twice":    func(r *Reducer) { open(r); r.Ready(1, 3, nowhere); r.Ready(2, 4, nowhere) },
		"ready beyond":   func(r *Reducer) { open(r); r.Ready(1, 5, nowhere) },
		"not open":       func(r *Reducer) { startThree(t, r, Ring); r.Ready(0, 1, nowhere) },
		"rank":           func(*Reducer) { New(Config{Rank: 1, World: 1}) },
		"world":          func(*Reducer) { New(Config{}) },
		"zones":          func(*Reducer) { New(Config{World: 2, Zones: []int{1}}) },
		"segment size":   func(*Reducer) { New(Config{World: 1, SegmentBytes: 7}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if s, _ := recover().(string); !strings.HasPrefix(s, "allreduce: ") {
					t.Fatalf("recovered %q", s)
				}
			}()
			do(three(t, Auto, false))
		})
	}
}

func TestSteadyStateAllocatesNothing(t *testing.T) {
	for _, a := range Algorithms(3, nil) {
		t.Run(a.String(), func(t *testing.T) {
			w := newBench(3, 96, 64, a)
			w.op(t)
			w.op(t)
			if n := testing.AllocsPerRun(100, func() { w.op(t) }); n > 0 {
				t.Fatalf("%v allocations per op", n)
			}
			if _, ok := w[0].sum.Done(); !ok {
				t.Fatal("the loop does not complete its ops")
			}
		})
	}
}

func TestPayloadsMayLieAtAnyAddress(t *testing.T) {
	values := []float64{0, -1.5, math.Copysign(0, -1), math.MaxFloat64, math.SmallestNonzeroFloat64, 7}
	for n := range len(values) {
		for shift := range 9 {
			wire := append(make([]byte, shift), wire64(values[:n])...)
			sum, set := make([]float64, n), make([]float64, n)
			sumWire(sum, sum, wire[shift:], 8)
			setWire(set, wire[shift:], 8)
			for i := range n {
				if sum[i] != values[i] || set[i] != values[i] {
					t.Fatalf("element %d of %d at %d: %v, %v", i, n, shift, sum[i], set[i])
				}
			}
		}
	}
}

func FuzzParseFrame(f *testing.F) {
	f.Add(frameOf(Ring, Reduce, 2, 3, 16).Append(nil))
	f.Add(frameOf(Direct, Gather, 0, 0, 16).Append(nil))
	f.Add(frameOf(TwoLevel, Header, 0, 0, 0).Append(nil))
	f.Add(frameOf(Exchange, Share, 0, 0, 16).Append(nil))
	f.Add(Frame{Kind: Closing, Payload: ClosingNote{"a", "b", "c", Broken}.Append(nil)}.Append(nil))
	f.Add(with(frameOf(Ring, Reduce, 2, 3, 16), func(f *Frame) { f.Encoding = Shared }).Append(nil))
	f.Add(Frame{Kind: Probe, Encoding: Shared, Payload: make([]byte, 16)}.Append(nil))
	f.Add([]byte{})
	f.Add(make([]byte, FrameOverhead))
	f.Add(make([]byte, FrameOverhead-1))
	two := frameOf(Ring, Header, 2, 3, 3)
	f.Add(append(append(two.Append(nil), make([]byte, two.Padding())...), two.Append(nil)...))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		if frame, err := ParseFrame(b); err == nil && !bytes.Equal(frame.Append(nil), b) {
			t.Fatalf("%x parsed to %v", b, frame)
		}
		var again []byte
		for rest := b; len(rest) > 0; {
			frame, next, err := NextFrame(rest)
			if err != nil {
				return
			}
			again = append(again, make([]byte, -len(again)&7)...)
			again = frame.Append(again)
			for from := range 3 {
				for _, a := range []Algorithm{Auto, Ring, Direct, Exchange} {
					frame.Fence, frame.Seq = testFence, 1 // so that admit accepts it
					_ = three(t, a, a != Auto).Receive(from, frame, nowhere)
				}
			}
			rest = next
		}
		if len(b)-len(again) > 7 || !bytes.HasPrefix(b, again) {
			t.Fatalf("%x parsed to frames that are %x", b, again)
		}
	})
}

func TestChunksAndSegmentsTileTheVector(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := layout{
			n: rapid.IntRange(0, 500).Draw(t, "n"), chunks: rapid.IntRange(1, 20).Draw(t, "chunks"),
			segment: rapid.IntRange(1, 100).Draw(t, "segment"),
		}
		testSpread(t, l)
	})
}

// testSpread checks that spread chunks take turns, and that no rank owns much more than another.
func testSpread(t *rapid.T, l layout) {
	at, sizes := 0, make([]int, l.chunks)
	for s := 0; at < l.n; s++ {
		for c := range l.chunks {
			if s >= l.segments(c) {
				continue
			}
			lo, hi := l.slice(c, s)
			if lo != at || hi <= lo || hi-lo > l.segment {
				t.Fatalf("segment %d of spread chunk %d is [%d, %d), at %d", s, c, lo, hi, at)
			}
			sizes[c] += hi - lo
			at = hi
		}
	}
	if at != l.n || slices.Max(sizes)-slices.Min(sizes) > l.rounds() {
		t.Fatalf("%d elements of %d, in chunks of %d", at, l.n, sizes)
	}
}

func FuzzParseClosingNote(f *testing.F) {
	f.Add(ClosingNote{By: "node-3", Blame: "node-1", Reason: "lost node-1: stream reset"}.Append(nil))
	f.Add([]byte{})
	f.Add([]byte{255, 255, 0, 0, 0, 0})
	fuzz.Run(f, func(t *testing.T, b []byte) {
		if note, err := ParseClosingNote(b); err == nil && !bytes.Equal(note.Append(nil), b) {
			t.Fatalf("%x parsed to %+v", b, note)
		}
	})
}

func TestClosingNotesAreCutBetweenRunes(t *testing.T) {
	long := ClosingNote{By: "n", Reason: strings.Repeat("ä", maxNoteString)}
	got, err := ParseClosingNote(long.Append(nil))
	if err != nil || got.Reason != strings.Repeat("ä", maxNoteString/2) || got.By != "n" {
		t.Fatalf("%d bytes: %v", len(got.Reason), err)
	}
	odd := ClosingNote{Reason: "x" + strings.Repeat("ä", maxNoteString)}
	if got, _ = ParseClosingNote(odd.Append(nil)); len(got.Reason) != maxNoteString-1 {
		t.Fatalf("%d bytes", len(got.Reason))
	}
}

func TestMalformedFramesAreErrors(t *testing.T) {
	good := frameOf(Ring, Reduce, 1, 2, 8).Append(nil)
	change := func(at int, to byte) []byte { b := slices.Clone(good); b[at] = to; return b }
	for want, b := range map[string][]byte{
		"expected at least 48":                good[:FrameOverhead-1],
		"version 1":                           change(0, 1),
		"unknown kind 0":                      change(1, 0),
		"unknown kind 8":                      change(1, 8),
		"unknown algorithm 7":                 change(2, 7),
		"reduce frame has unknown encoding 9": change(3, 9),
		"reduce frame has unknown encoding 5": change(3, 5),
		"gather frame has unknown encoding 3": frameWith(good, Gather, Short),
		"header frame has unknown encoding 2": frameWith(good, Header, Shared),
		"probe frame has unknown encoding 1":  frameWith(good, Probe, Packed),
		"echo frame has unknown encoding 2":   frameWith(good, Echo, Shared),
		"its header declares 7 bytes":         change(12, 7),
		"its header declares 9 bytes":         change(12, 9),
		"its header declares 264 bytes":       change(13, 1),
	} {
		if _, err := ParseFrame(b); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	odd := frameOf(Ring, Header, 0, 0, 3).Append(nil)
	for _, b := range [][]byte{append(slices.Clone(odd), 0, 0, 0, 0), append(slices.Clone(odd), 0, 0, 0, 1, 0, 0)} {
		if _, _, err := NextFrame(b); err == nil || !strings.Contains(err.Error(), "not followed by 5 zeros") {
			t.Errorf("%v", err)
		}
	}
}

// frameWith returns a frame in wire form with another kind and encoding.
func frameWith(wire []byte, k Kind, e Encoding) []byte {
	b := slices.Clone(wire)
	b[1], b[3] = byte(k), byte(e)
	return b
}

// BenchmarkOp measures what one rank computes in an op, without the network.
func BenchmarkOp(b *testing.B) {
	for _, size := range []int{1, 2, 4} {
		for _, length := range []int{1000, 101_770, 10_000_000} {
			for _, a := range Algorithms(size, nil) {
				b.Run(fmt.Sprintf("world=%d/elements=%d/%v", size, length, a), func(b *testing.B) {
					w := newBench(size, length, 0, a)
					w.op(b)
					for b.Loop() {
						w.op(b)
					}
					b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*size), "us/rank")
				})
			}
		}
	}
}

// benchRank sends frames in buffers that are reused.
type benchRank struct {
	sum    *Reducer
	op     Op
	queues [][]byte // by rank
	spare  []byte
	emit   Emit
}

type benchWorld []*benchRank

func newBench(size, length, segmentBytes int, a Algorithm) (w benchWorld) {
	for rank := range size {
		n := &benchRank{
			sum:    New(Config{Rank: rank, World: size, Fence: testFence, SegmentBytes: segmentBytes}),
			queues: make([][]byte, size),
		}
		meshed(n.sum)
		n.op = Op{Algorithm: a, Header: []byte("headers."), Vec: make([]float64, length), Out: make([]float32, length), Eager: true, Finish: plain} // as in a step
		n.emit = func(to []int, f Frame) {
			for _, rank := range to {
				q := n.queues[rank]
				n.queues[rank] = f.Append(append(q, make([]byte, -len(q)&7)...)) // as padded as in a message
			}
		}
		w = append(w, n)
	}
	return w
}

func (w benchWorld) op(t testing.TB) {
	for _, n := range w {
		n.op.Seq++
		if _, err := n.sum.Start(n.op, n.emit); err != nil {
			t.Fatal(err)
		}
	}
	for moved := true; moved; {
		moved = false
		for from, n := range w {
			for to := range w {
				wire := n.queues[to]
				n.queues[to], n.spare = n.spare[:0], n.queues[to]
				for len(wire) > 0 {
					moved = true
					f, rest, err := NextFrame(wire)
					if err == nil {
						err = w[to].sum.Receive(from, f, w[to].emit)
					}
					if err != nil {
						t.Fatal(err)
					}
					wire = rest
				}
			}
		}
	}
}
