package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// GroupConfig configures one member of the group of a view.
type GroupConfig struct {
	Group allreduce.GroupConfig
	Addrs []string // host:port of all members, by rank; only those that this member dials are used

	Packing      Packing       // when to compress large frames
	SetupTimeout time.Duration // for establishing all streams; 0 means 5 s
	Linger       time.Duration // maximum time that shutdown waits to send the closing note to peers; 0 means 100 ms
	TLS          *tls.Config   // nil means no TLS

	// Done delivers the result of an op, in order. headers are by rank, valid until the next Start; total is
	// allreduce.Reducer.Total. It runs on any goroutine, possibly within Start, must not block, and may call
	// every method of the Group except Wait.
	Done func(seq uint64, headers [][]byte, total uint64, out []float32)

	// Down is called exactly once, when the group has ended and all its other goroutines have
	// returned; it must not call Wait. An op in progress has no result, and its vectors belong to the caller
	// again. The note gives the reason, and the node at fault.
	Down func(note allreduce.ClosingNote)
}

// check panics if the configuration is not valid; allreduce.NewGroup checks the rest.
func (c GroupConfig) check() {
	switch {
	case c.Done == nil || c.Down == nil:
		panic("rpc: a group needs the callbacks Done and Down")
	case c.Group.Config.SegmentBytes+allreduce.FrameOverhead > maxMessage:
		panic(fmt.Sprintf("rpc: segments of %d bytes are too large for a message", c.Group.Config.SegmentBytes))
	case len(c.Addrs) != c.Group.Config.World:
		panic(fmt.Sprintf("rpc: %d addresses for a world of %d", len(c.Addrs), c.Group.Config.World))
	}
}

// Group drives an allreduce.Group, which makes all decisions, with streams, goroutines and a clock.
type Group struct {
	cfg      GroupConfig
	server   *Server
	links    []*link // by rank; nil where there is no link
	activity groupActivity

	mu         sync.Mutex // guards the following fields up to far
	machine    *allreduce.Group
	inExpress  bool               // an express op is in progress
	result     *result            // of a completed op, until Done is called
	delivering bool               // Done is running
	delivered  sync.Cond          // signalled when delivering becomes false
	near       allreduce.LinkCost // slowest link measured within the zone
	far        allreduce.LinkCost // slowest link measured to another zone
	bulks      bulkClock
	packers    [2]packer // for partial sums, and for results
	poller     *poller

	inUse        atomic.Int64 // payloads that gRPC has not released, apart from those of express ops
	expressInUse atomic.Int64
	drained      notify.Signal // one of the two has become 0

	// shared is written after a payload is copied to shared memory, and read before a frame is received. A peer's answer may overwrite
	// that payload, and Go's memory model does not order what passes through another process.
	shared atomic.Bool

	ctx    context.Context // of the streams; cancelled Linger after the end
	cancel context.CancelFunc
	tasks  sync.WaitGroup        // all goroutines but run
	ending chan struct{}         // closed when the machine has ended
	note   allreduce.ClosingNote // set before ending is closed
	ended  chan struct{}         // closed when Down has returned
}

// result has the arguments of Done.
type result struct {
	seq     uint64
	headers [][]byte
	total   uint64
	out     []float32
	since   int64         // when it was complete
	inUse   *atomic.Int64 // counts its payloads that gRPC has not released
}

// StartGroup starts the group of a view and returns immediately. Streams are opened in the background, and ops may be started
// before they are established. It panics if cfg is invalid or if s already has a group for this view. On a closed server the
// group ends immediately.
func StartGroup(s *Server, cfg GroupConfig) *Group {
	cfg.check()
	cfg.SetupTimeout = cmp.Or(cfg.SetupTimeout, 5*time.Second)
	cfg.Linger = cmp.Or(cfg.Linger, 100*time.Millisecond)
	cfg.Group.Config.SegmentBytes = cmp.Or(cfg.Group.Config.SegmentBytes, allreduce.DefaultSegmentBytes)
	g := &Group{
		cfg: cfg, server: s,
		links:    make([]*link, cfg.Group.Config.World),
		activity: groupActivity{base: time.Now()},
		drained:  notify.NewSignal(),
		ending:   make(chan struct{}), ended: make(chan struct{}),
	}
	g.delivered.L = &g.mu
	g.poller = newPoller(g)
	g.machine = allreduce.NewGroup(cfg.Group, outlet{g})
	g.machine.Defer()
	for _, rank := range g.machine.Peers() {
		g.links[rank] = newLink(g, rank)
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	if s.groups.add(g) {
		g.open()
	} else {
		g.Close(allreduce.Broken, "", "the node is shutting down")
	}
	go g.run()
	return g
}

// open starts to open the streams that this member has to open.
func (g *Group) open() {
	c := g.cfg.Group.Config
	for _, l := range g.links {
		if l != nil && allreduce.Opens(c.Rank, l.rank, c.World) {
			g.tasks.Add(1)
			go l.open()
		}
	}
}

// Start begins the next op; see allreduce.Op. It does not block. If the group has ended, the op is dropped, and
// Down is called. It panics as allreduce.Group.Start does.
func (g *Group) Start(op allreduce.Op) {
	g.move(func() {
		if _, ended := g.machine.Ended(); !ended {
			g.activity.started(op.Seq)
		}
		g.inExpress = op.Express
		g.machine.Start(op)
	})
}

// Ready marks elements [lo, hi) of an Open op as final and starts sending them; see
// allreduce.Reducer.
func (g *Group) Ready(lo, hi int) {
	g.move(func() { g.machine.Ready(lo, hi) })
	runtime.Gosched() // lets the links' goroutines run, while the caller continues to compute
}

// Head passes the header of an Open op.
func (g *Group) Head(header []byte) { g.move(func() { g.machine.Head(header) }) }

// Algorithm returns the schedule of the op last started, and allreduce.Auto before the first.
func (g *Group) Algorithm() allreduce.Algorithm {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.machine.Algorithm()
}

// Close ends the group. Its peers get a note with the reason and the node at fault, "" for none. Close does not wait;
// Down is called within GroupConfig.Linger. It does nothing if the group has ended already.
func (g *Group) Close(ending allreduce.Ending, blame, reason string) {
	g.move(func() { g.machine.Close(ending, blame, reason) })
}

// Wait returns when Down has returned.
func (g *Group) Wait() { <-g.ended }

// move calls do, which may change the state machine. It then sends the emitted frames, runs the machine's tasks outside
// the lock, and delivers results. A frame's task is taken before the lock is released, so it is complete when the move
// that received the frame returns.
func (g *Group) move(do func()) {
	var few [4]*allreduce.Task
	tasks := g.step(few[:0], do)
	for i := 0; i < len(tasks); i++ {
		t := tasks[i]
		t.Run()
		tasks = g.step(tasks, func() { g.machine.Complete(t) })
		g.tasks.Done()
	}
	g.deliver(false)
}

// step calls do with the lock, sends what the machine has emitted, and appends its new tasks.
func (g *Group) step(tasks []*allreduce.Task, do func()) []*allreduce.Task {
	g.locked(func() {
		do()
		g.poller.update()
		for t := g.machine.NextTask(); t != nil; t = g.machine.NextTask() {
			g.tasks.Add(1) // Down must wait for it, since it uses the vectors of the op
			tasks = append(tasks, t)
		}
	})
	for _, l := range g.links {
		if l != nil {
			l.queue.flush(l)
		}
	}
	return tasks
}

func (g *Group) locked(do func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
}

// deliver calls Done, if there is a result and gRPC has released its memory. With force it does not wait
// for that, and no Done is running when it returns. If Done starts an op that completes at once, the loop delivers
// that result too.
func (g *Group) deliver(force bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for force && g.delivering {
		g.delivered.Wait()
	}
	for !g.delivering && g.result != nil && (force || g.result.inUse.Load() == 0) {
		r := g.result
		g.result, g.delivering = nil, true
		g.mu.Unlock()
		g.cfg.Done(r.seq, r.headers, r.total, r.out)
		g.mu.Lock()
		g.delivering = false
		g.delivered.Broadcast()
	}
}

// run tears the group down when it has ended, and calls Down.
func (g *Group) run() {
	defer close(g.ended)
	g.waitForEnd()
	g.tearDown()
	g.server.groups.remove(g)
	g.deliver(true)
	g.cfg.Down(g.note)
}

// waitForEnd returns when the machine has ended.
func (g *Group) waitForEnd() {
	setup := time.NewTimer(g.cfg.SetupTimeout)
	defer setup.Stop()
	for {
		select {
		case <-g.ending:
			return
		case <-g.drained:
			g.deliver(false)
		case <-setup.C:
			g.move(func() { g.machine.Setup(g.cfg.SetupTimeout) })
		}
	}
}

// tearDown waits for all other goroutines. Those that are blocked by a peer get Linger to send the closing note. It
// closes all connections, so gRPC can't send any memory of an op afterwards.
func (g *Group) tearDown() {
	linger := time.AfterFunc(g.cfg.Linger, g.cancel)
	g.tasks.Wait()
	linger.Stop()
	g.cancel()
	g.locked(g.poller.end)
	for _, l := range g.links {
		if l != nil {
			l.queue.drop()
			if l.memory != nil {
				l.memory.Free()
			}
		}
	}
}

// outlet implements allreduce.Outlet. It is called with the group's lock held.
type outlet struct{ g *Group }

// Send adds a frame to the queues of some peers: a small frame as a copy, a large one with its payload in place.
func (o outlet) Send(to []int, f allreduce.Frame) {
	var packing *sharedPacking
	packer, nth := o.g.packerFor(f), 0
	for _, rank := range to {
		l := o.g.links[rank]
		if f.Express {
			l.limitUnsent()
		}
		if l.copies(f) {
			l.queue.addSmall(f)
			continue
		}
		if nth == 0 {
			nth = packer.count()
		}
		c := outgoing{large: f, payload: l.inPlace(f)}
		if packs, speed := o.g.shouldPack(l, packer); packs {
			if packing == nil {
				packing = &sharedPacking{packer: packer, nth: nth, link: speed}
				packing.links.Add(1)
				defer packing.leave()
			}
			packing.links.Add(1)
			c.packing = packing
		}
		l.queue.add(c)
	}
}

// inPlace returns a buffer with the payload of an op's frame, and counts it as in use until gRPC has released it.
func (l *link) inPlace(f allreduce.Frame) mem.Buffer {
	b, release := f.Payload, l.release
	if f.Express {
		release = l.releaseExpress
	}
	if mem.IsBelowBufferPoolingThreshold(len(b)) {
		panic(fmt.Sprintf("rpc: gRPC would never release a payload of %d bytes", len(b)))
	}
	l.inUse.Add(1)
	l.g.inUseOf(f.Express).Add(1)
	return mem.NewBuffer(&b, release)
}

// inUseOf returns the counter for the payloads of a lane.
func (g *Group) inUseOf(isExpress bool) *atomic.Int64 {
	if isExpress {
		return &g.expressInUse
	}
	return &g.inUse
}

// releasing returns what gRPC calls when it has released a buffer of inPlace that a counter of the group has.
func (l *link) releasing(inUse *atomic.Int64) onRelease {
	return func(*[]byte) {
		l.inUse.Add(-1)
		if inUse.Add(-1) <= 0 {
			l.g.drained.Send()
		}
	}
}

// Done keeps a result until deliver passes it on.
func (o outlet) Done(seq uint64, headers [][]byte, total uint64, out []float32) {
	o.g.result = &result{seq, headers, total, out, o.g.activity.now(), o.g.inUseOf(o.g.inExpress)}
	o.g.inExpress = false
}

// End makes all goroutines send the closing note and return.
func (o outlet) End(note allreduce.ClosingNote) {
	o.g.note = note
	close(o.g.ending)
	for _, l := range o.g.links {
		if l != nil && l.memory != nil {
			l.memory.Interrupt()
		}
	}
}
