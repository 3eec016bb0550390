package sim

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/shard"
)

// group runs the state machine of a group on one node, as rpc.Group does in production.
type group struct {
	p        *process
	cfg      allreduce.GroupConfig
	m        *allreduce.Group
	h        replica.GroupHandlers
	pipes    []*pipe // by rank; nil for this node
	down     bool    // Down has been called
	orphaned bool    // the process has ended: no more callbacks

	started time.Duration // start of the current op; 0 for none
	addrs   []string      // by rank
	seq     uint64        // of the last op
	vec     []float64     // this node's input to the last op that was not express
	out     []float32     // its result; before that, the node's input if short returns true
	short   func() bool
}

func (p *process) openGroup(cfg allreduce.GroupConfig, addrs []string, h replica.GroupHandlers) *group {
	cfg.Config.SegmentBytes = p.c.segmentBytes(cfg.Config.Fence)
	if block := 8 * kernel.QuantizeBlock; p.task.Job.Sync != nil { // segments have whole blocks
		cfg.Config.SegmentBytes = (cfg.Config.SegmentBytes + block - 1) / block * block
	}
	if p.c.opt.Preferences {
		cfg.Preferred = preferences[shard.Mix(p.c.opt.Seed+p.fact.Incarnation)%uint64(len(preferences))]
	}
	g := &group{p: p, cfg: cfg, h: h, addrs: addrs, pipes: make([]*pipe, cfg.Config.World)}
	g.m = allreduce.NewGroup(cfg, g)
	if !p.alive {
		g.orphaned = true
		return g
	}
	p.logf("opens group %s as rank %d of %d", cfg.Config.Fence, cfg.Config.Rank, cfg.Config.World)
	p.c.checks.opened(p, g)
	p.groups = append(p.groups, g)
	for _, rank := range g.m.Peers() {
		g.pipes[rank] = &pipe{from: g, peer: rank}
		if allreduce.Opens(cfg.Config.Rank, rank, cfg.Config.World) {
			s := &stream{from: g, peer: rank}
			g.pipes[rank].stream = s
			p.c.after(p.c.latency(), s.dial)
		}
	}
	if cfg.Config.World > 1 {
		p.after(setupTimeout, func() { g.m.Setup(setupTimeout) })
		p.admitEarlyStreams(g)
	}
	return g
}

// preferences are the choices for Options.Preferences. Many are Auto, or else most groups would fall back to the ring.
var preferences = append(make([]allreduce.Algorithm, 7),
	allreduce.Ring, allreduce.Direct, allreduce.Exchange, allreduce.Binomial, allreduce.TwoLevel)

// sharedRandom returns a random number that all members of a group share.
func (c *Cluster) sharedRandom(f allreduce.Fence, seq uint64) uint64 {
	return shard.Mix(binary.LittleEndian.Uint64(f[:]) ^ shard.Mix(c.opt.Seed+seq))
}

// segmentBytes returns a small size, so that small models have several segments.
func (c *Cluster) segmentBytes(f allreduce.Fence) int {
	if n := c.opt.SegmentBytes; n > 0 {
		return n
	}
	return []int{64, 256, 256, 1000, 4096}[c.sharedRandom(f, 0)%5]
}

// algorithm returns the algorithm of an op: a random one, unless the schedule sets it.
func (g *group) algorithm(seq uint64) allreduce.Algorithm {
	c := g.cfg.Config
	if a := g.p.c.opt.Algorithm; a != allreduce.Auto || g.p.c.opt.Preferences {
		return a
	}
	all := append(allreduce.Algorithms(c.World, c.Zones), allreduce.Auto)
	return all[g.p.c.sharedRandom(c.Fence, seq)%uint64(len(all))]
}

// admitEarlyStreams accepts the streams that arrived before the group was opened.
func (p *process) admitEarlyStreams(g *group) {
	var rest []*stream
	for _, s := range p.earlyStreams {
		if s.from.cfg.Config.Fence != g.cfg.Config.Fence {
			rest = append(rest, s)
			continue
		}
		p.after(0, func() { s.offer(g) })
	}
	p.earlyStreams = rest
}

// currentGroup returns the open group, or nil.
func (p *process) currentGroup() *group {
	if n := len(p.groups); n > 0 {
		return p.groups[n-1]
	}
	return nil
}

// groupOf returns the group of a view, open or recently closed.
func (p *process) groupOf(f allreduce.Fence) *group {
	for _, all := range [][]*group{p.groups, p.closedGroups} {
		for _, g := range all {
			if g.cfg.Config.Fence == f {
				return g
			}
		}
	}
	return nil
}

// --- replica.Link ---

func (g *group) Start(op allreduce.Op) {
	if g.orphaned || !g.p.emit(op) {
		return
	}
	g.seq = op.Seq
	if !op.Express {
		g.vec, g.out, g.short = op.Vec, op.Out, op.Short
	}
	if op.Short != nil {
		op.Short = func() bool { return g.short() }
	}
	g.started = g.p.c.now
	op.Algorithm = g.algorithm(op.Seq)
	if op.Open {
		g.m.Start(op)
		return
	}
	if !g.emitSums(op.Vec) {
		return
	}
	if !op.Express && g.p.c.chance(0.3) {
		g.startOpen(op)
		return
	}
	g.m.Start(op)
}

// startOpen starts an op whose vector and header become ready piece by piece, in any order.
func (g *group) startOpen(op allreduce.Op) {
	c, head := g.p.c, op.Header
	op.Open, op.Header = true, nil
	give := []func(){func() { g.m.Head(head) }}
	for lo := 0; lo < len(op.Vec); {
		from, to := lo, min(len(op.Vec), lo+1+c.rnd.IntN(len(op.Vec)))
		give = append(give, func() { g.m.Ready(from, to) })
		lo = to
	}
	g.m.Start(op)
	for _, do := range give {
		g.p.after(c.between(0, time.Millisecond), do)
	}
}

// localSums are the sums that a process contributes to an all-reduce: the whole vector or the part that is ready.
type localSums []float64

// emitSums lets the hook and a bit flip change sums before they are sent. It reports whether the process still
// runs.
func (g *group) emitSums(vec []float64) bool {
	if !g.p.emit(localSums(vec)) {
		return false
	}
	g.p.flipSums(vec)
	return true
}

// Ready and Head may arrive in any order, as from several threads.
func (g *group) Ready(lo, hi int) {
	if g.orphaned {
		return
	}
	short := g.short != nil && g.short()
	if short { // hooks and bit flips operate on float64
		for i := lo; i < hi; i++ {
			g.vec[i] = float64(g.out[i])
		}
	}
	if !g.emitSums(g.vec[lo:hi]) {
		return
	}
	for i := lo; short && i < hi; i++ {
		if g.vec[i] != float64(g.out[i]) { // from now on the all-reduce reads vec, which also holds the earlier ranges
			g.short, short = func() bool { return false }, false
		}
	}
	g.p.after(g.p.c.between(0, time.Millisecond), func() { g.m.Ready(lo, hi) })
}

func (g *group) Head(header []byte) {
	if g.orphaned || !g.p.emit(header) {
		return
	}
	g.m.Head(header)
}

func (g *group) Close(ending allreduce.Ending, blame, reason string) {
	if g.orphaned || !g.p.emit(ending) {
		return
	}
	g.m.Close(ending, blame, reason)
}

func (g *group) Progress() wire.GroupProgress {
	at := func(d time.Duration) time.Time {
		if d == 0 {
			return time.Time{}
		}
		return g.p.now().Add(-(g.p.c.now - d))
	}
	progress := wire.GroupProgress{Op: g.seq, Computing: g.m.Computing(), Peers: make([]wire.LinkProgress, len(g.pipes))}
	for rank, out := range g.pipes {
		if out == nil {
			continue
		}
		progress.Peers[rank] = wire.LinkProgress{Linked: true, Up: g.m.Up(rank), FramesIn: out.framesIn, FramesOut: out.framesOut, SendingSince: at(out.blockedSince)}
		progress.FramesIn += out.framesIn
		progress.FramesOut += out.framesOut
		progress.BytesIn += out.bytesIn
		progress.BytesOut += out.bytesOut
	}
	for _, rank := range g.m.Awaited() {
		progress.Peers[rank].WaitingSince = at(max(g.started, g.pipes[rank].lastFrame))
	}
	return progress
}

// --- allreduce.Outlet ---

func (g *group) Send(to []int, f allreduce.Frame) {
	if g.orphaned || g.p.c.hook != nil && !g.p.emit(f) {
		return
	}
	if g.p.c.chance(0.3) || g.p.c.opt.MaxPause > 0 { // real nodes pack the frames of slow links
		var err error
		if f.Encoding == allreduce.Short {
			f = f.Lengthen(make([]byte, f.RawSize()))
		}
		if f, err = f.Pack(nil); err != nil {
			g.p.c.checks.fail("protocol", "%v", err)
		}
	}
	raw := f.Append(nil)
	for _, rank := range to {
		out := g.pipes[rank]
		out.framesOut++
		out.bytesOut += uint64(len(f.Payload))
		out.push(packet{raw: raw, fence: f.Fence, isExpress: f.Express})
	}
}

func (g *group) Done(seq uint64, headers [][]byte, total uint64, _ []float32) {
	g.p.after(0, func() {
		if r := (&reducedTotal{total}); !g.down && g.p.emit(r) {
			g.h.Done(seq, headers, r.total)
		}
	})
}

func (g *group) End(note allreduce.ClosingNote) {
	p := g.p
	p.logf("group %s ends: %s (by %s)", g.cfg.Config.Fence, note.Reason, note.By)
	p.c.checks.groupEnds(p, g, note)
	raw := g.closingFrame(note)
	for _, out := range g.pipes {
		if out != nil {
			out.truncate()
			out.push(packet{raw: raw, fence: g.cfg.Config.Fence})
		}
	}
	wait := p.c.between(0, linger)
	if g.cfg.Config.World == 1 {
		wait = 0
	}
	p.after(wait, func() { g.goDown(note) })
}

func (g *group) closingFrame(note allreduce.ClosingNote) []byte {
	return allreduce.Frame{Fence: g.cfg.Config.Fence, Kind: allreduce.Closing, Payload: note.Append(nil)}.Append(nil)
}

// goDown removes the closed group.
func (g *group) goDown(note allreduce.ClosingNote) {
	if g.down {
		return
	}
	g.down = true
	p := g.p
	p.groups = slices.DeleteFunc(p.groups, func(o *group) bool { return o == g })
	if p.closedGroups = append(p.closedGroups, g); len(p.closedGroups) > 16 {
		p.closedGroups = p.closedGroups[1:]
	}
	g.h.Down(note)
}

// processEnds flushes part of the socket buffers, unless the machine has lost power.
func (g *group) processEnds(hard bool) {
	g.orphaned = true
	for _, out := range g.pipes {
		switch {
		case out == nil || out.stream == nil:
		case g.p.poweredOff:
			out.stream.dead = true
		case hard:
			out.truncate()
			out.dying = true
			out.pump()
		}
	}
}

// --- streams ---

// packet is a frame in flight.
type packet struct {
	raw       []byte
	fence     allreduce.Fence // of the sending group, for the fence check
	isExpress bool
}

// stream is a connection between two groups. It breaks as a whole.
type stream struct {
	from  *group
	peer  int    // rank of the other end
	to    *group // after it was accepted
	taken bool
	dead  bool
}

// pipe is one direction of a stream, from a group to a peer. Packets are queued in order until the stream is open.
type pipe struct {
	from    *group
	peer    int
	stream  *stream // nil until the peer has opened it
	queue   []packet
	pumping bool
	free    time.Duration
	dying   bool // the sender has ended: reset the stream after the queue

	blockedSince, lastFrame time.Duration // start of the current wait for a cut; time of the last frame from the peer; 0 for none
	framesIn, framesOut     uint64
	bytesIn, bytesOut       uint64
}

// dial tries to reach the peer until the group ends.
func (s *stream) dial() {
	g := s.from
	p, c := g.p, g.p.c
	addr := g.addrs[s.peer]
	home := c.lastAt(addr)
	if s.dead || !p.alive || g.down || home == nil {
		return
	}
	to := c.listenerAt(addr)
	switch blocked, told := c.blocks(p.id, home.id); {
	case blocked && !told, !c.connected(p.id, home.id), to == nil && !home.refusesCalls():
		c.after(c.between(100*time.Millisecond, 400*time.Millisecond), s.dial)
	case to == nil, blocked:
		p.after(c.latency(), func() { g.m.Lost(s.peer, "connection refused") })
	default:
		to.handle(func() { s.arrive(to) })
	}
}

// arrive offers the stream to the group. A process that has not opened the group yet keeps the stream for a while.
func (s *stream) arrive(to *process) {
	if g := to.groupOf(s.from.cfg.Config.Fence); g != nil {
		s.offer(g)
		return
	}
	to.earlyStreams = append(to.earlyStreams, s)
	to.after(groupWait, func() {
		if i := slices.Index(to.earlyStreams, s); i >= 0 {
			to.earlyStreams = slices.Delete(to.earlyStreams, i, i+1)
			s.reject("no group of view " + s.from.cfg.Config.Fence.String())
		}
	})
}

func (s *stream) reject(why string) {
	g := s.from
	g.p.after(g.p.c.latency(), func() { g.m.Refused(s.peer, why) })
}

// offer connects the stream to a group, or rejects it.
func (s *stream) offer(g *group) {
	if s.dead || s.taken {
		return
	}
	f := s.from
	rank, err := g.m.Admit(f.cfg.Names[f.cfg.Config.Rank])
	if err != nil {
		s.reject(err.Error())
		return
	}
	s.to, s.taken = g, true
	if note, ended := g.m.Ended(); ended {
		s.reply(g.closingFrame(note))
		return
	}
	g.pipes[rank].stream = s
	f.p.after(f.p.c.latency(), func() { f.m.Taken(s.peer) })
	g.pipes[rank].pump()
	f.pipes[s.peer].pump()
}

// reply sends the closing frame of a closed group to the process that opened the stream.
func (s *stream) reply(raw []byte) {
	s.from.p.c.reply(s.to.p, s.from.p, func() {
		s.from.p.handle(func() { s.from.m.Receive(s.peer, parse(s.from.p.c, raw)) })
	})
}

// otherEnd returns the group at the other end.
func (s *stream) otherEnd(g *group) *group {
	if g == s.from {
		return s.to
	}
	return s.from
}

func parse(c *Cluster, raw []byte) allreduce.Frame {
	f, err := allreduce.ParseFrame(raw)
	if err != nil {
		c.checks.fail("protocol", "a frame that can't be decoded: %v", err)
	}
	return f
}

func (out *pipe) push(pkt packet) {
	if out.stream != nil && out.stream.dead {
		return
	}
	out.from.p.c.keepFrame(pkt)
	out.queue = slices.Insert(out.queue, out.placeOf(pkt), pkt)
	out.blockedSince = 0
	out.pump()
}

// placeOf returns where a new packet enters the queue. An express one overtakes any number of the others.
func (out *pipe) placeOf(pkt packet) int {
	at := len(out.queue)
	for pkt.isExpress && at > 1 && !out.queue[at-1].isExpress && out.from.p.c.chance(0.9) {
		at--
	}
	return at
}

// truncate drops a random suffix of the queued packets.
func (out *pipe) truncate() {
	if n := len(out.queue); n > 0 {
		out.queue = out.queue[:out.from.p.c.rnd.IntN(n+1)]
	}
}

// pump sends the next packet.
func (out *pipe) pump() {
	if out.pumping || out.stream == nil || out.stream.dead || !out.stream.taken {
		return
	}
	c := out.from.p.c
	if len(out.queue) == 0 {
		if out.dying {
			out.stream.reset("stream reset")
		}
		return
	}
	out.pumping = true
	at := max(out.free+time.Duration(c.rnd.IntN(100))*time.Microsecond, c.now)
	if c.now >= out.free {
		at = c.now + c.latency()
	}
	at += c.sendingTime(out.from.p.id, out.stream.otherEnd(out.from).p.id, c.weightOf(out.queue[0]))
	out.free = at
	c.afterTransit(at-c.now, out.deliver)
}

// deliver delivers the packet as soon as the peer is reachable.
func (out *pipe) deliver() {
	c := out.from.p.c
	out.free = min(out.free, c.now)
	if out.stream.dead || out.stream.broken() {
		return
	}
	to := out.stream.otherEnd(out.from)
	if !c.reachable(out.from.p.id, to.p.id) {
		if out.blockedSince == 0 {
			out.blockedSince = c.now
		}
		c.after(c.between(50*time.Millisecond, 200*time.Millisecond), out.deliver)
		return
	}
	out.pumping = false
	out.blockedSince = 0
	if len(out.queue) > 0 {
		pkt := out.queue[0]
		out.queue = out.queue[1:]
		to.p.handle(func() { to.receive(out.from.cfg.Config.Rank, pkt) })
	}
	out.pump()
}

// broken resets the stream with probability Faults.Reset.
func (s *stream) broken() bool {
	c := s.from.p.c
	if c.healed || !c.chance(c.opt.Faults.Reset) {
		return false
	}
	c.trace.logf(c.now, "network", "the stream from %s to %s is reset", s.from.p.name(), s.to.p.name())
	s.reset("stream reset")
	return true
}

// reset breaks a stream. Each end gets an error once it is reachable.
func (s *stream) reset(why string) {
	if s.dead {
		return
	}
	s.dead = true
	c := s.from.p.c
	if s.to == nil {
		if !s.from.orphaned {
			s.from.p.after(c.latency(), func() { s.from.m.Lost(s.peer, why) })
		}
		return
	}
	c.reply(s.from.p, s.to.p, func() { s.to.p.handle(func() { s.to.m.Lost(s.from.cfg.Config.Rank, why) }) })
	c.reply(s.to.p, s.from.p, func() { s.from.p.handle(func() { s.from.m.Lost(s.peer, why) }) })
}

// receive passes a frame to the group's state machine, and checks that it belongs to the group.
func (g *group) receive(from int, pkt packet) {
	if g.down {
		return
	}
	out := g.pipes[from]
	out.framesIn++
	out.bytesIn += uint64(max(0, len(pkt.raw)-allreduce.FrameOverhead))
	out.lastFrame = g.p.c.now
	_, before := g.m.Ended()
	raw := bytes.Clone(pkt.raw)
	g.m.Receive(from, parse(g.p.c, raw))
	for i := range raw { // the payload may only be used during the call
		raw[i] = 0x5a
	}
	if _, after := g.m.Ended(); pkt.fence != g.cfg.Config.Fence && !before && !after {
		g.p.c.checks.fail("fence", "%s in group %s accepts a frame of group %s", g.p.name(), g.cfg.Config.Fence, pkt.fence)
	}
}
