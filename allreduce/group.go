package allreduce

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// GroupConfig configures one member of the group of a view.
type GroupConfig struct {
	Config Config
	Names  []string // of all members, by rank

	// Preferred is the algorithm that this member wants for ops that request Auto. Members may differ in it. From the
	// second op on, the group uses the algorithm that its members name. It uses the Ring if they name different ones,
	// or one that is not among the [Algorithms] of the group. If all leave it at Auto, the costs decide.
	Preferred Algorithm
}

// self returns the name of this member.
func (c GroupConfig) self() string { return c.Names[c.Config.Rank] }

// Outlet receives the output of a Group. It is called from inside the Group's methods.
type Outlet interface {
	// Send sends a frame to some peers; see Emit.
	Send(to []int, f Frame)

	// Done delivers the result of an op, in order. headers are by rank and valid until the next Start; total is
	// Reducer.Total. Done may call Start and Close, but no other method of the Group.
	Done(seq uint64, headers [][]byte, total uint64, out []float32)

	// End is called once, when the group has ended. The driver should send the note to all peers, in a Closing
	// frame. No call follows. End must not call the Group.
	End(note ClosingNote)
}

// Group is one member's part in the group of one view, as a state machine: its reducer, its links to peers,
// and how it ends. It has no streams, goroutines or clock. A driver has those, and calls the Group from one
// goroutine at a time.
//
//	peer ── Admit, Receive, Lost ──►┌───────┐── Send ──► peers
//	        Taken, Refused ────────►│ Group │── End ──►
//	        Start, Ready, Head ────►└───────┘── Done, End ──► caller of Start
//	        Close
//
// A link carries frames in both directions. One end opens it (see Opens), the other admits it. The first failure ends the group
// permanently, and is the one that is reported.
type Group struct {
	cfg      GroupConfig
	outlet   Outlet
	ordinary lane
	express  lane   // see Op.Express
	peers    []int  // that this member has links to
	up       []bool // by rank: the link is up
	ended    bool
	note     ClosingNote
}

// A lane runs one op at a time.
type lane struct {
	*Reducer
	out  []float32 // of the op in progress
	inOp bool
}

func newLane(cfg GroupConfig) lane {
	r := New(cfg.Config)
	r.prefer(cfg.Preferred)
	return lane{Reducer: r}
}

// hasAllInput reports whether an op is in progress that has this member's header.
func (l *lane) hasAllInput() bool { return l.inOp && l.arrived[l.cfg.Rank] }

func (g *Group) lane(isExpress bool) *lane {
	if isExpress {
		return &g.express
	}
	return &g.ordinary
}

// awaitedLane returns the lane whose result is due next.
func (g *Group) awaitedLane() *lane { return g.lane(g.express.inOp) }

// NewGroup returns a group whose links are not up yet. It panics as New does, and if a member has no name.
func NewGroup(cfg GroupConfig, outlet Outlet) *Group {
	c := cfg.Config
	g := &Group{cfg: cfg, outlet: outlet, ordinary: newLane(cfg), express: newLane(cfg)}
	if len(cfg.Names) != c.World || slices.Contains(cfg.Names, "") {
		panic("allreduce: a group needs a name for each member")
	}
	g.peers, g.up = peersOf(c.Rank, c.World, c.Zones), make([]bool, c.World)
	return g
}

// Ended returns how the group ended, if it has.
func (g *Group) Ended() (ClosingNote, bool) { return g.note, g.ended }

// Peers lists the ranks that this member has links to.
func (g *Group) Peers() []int { return g.peers }

// Up reports whether the link to a peer is up.
func (g *Group) Up(peer int) bool { return g.up[peer] }

// Computing reports whether no op is in progress, so the others wait for this member.
func (g *Group) Computing() bool { return !g.awaitedLane().inOp }

// Waiting reports whether an op is in progress to which this member has contributed all its input, ending with the header.
func (g *Group) Waiting() bool { return g.awaitedLane().hasAllInput() }

// Awaited lists the peers that the op in progress is waiting for: those whose own header or summand is missing
// or, if there are none, those that still have to forward something.
func (g *Group) Awaited() (peers []int) {
	l := g.awaitedLane()
	if !l.inOp {
		return nil
	}
	worst := Others
	for _, p := range g.peers {
		switch d := l.Owes(p); {
		case d > worst:
			worst, peers = d, append(peers[:0], p)
		case d == worst:
			peers = append(peers, p)
		}
	}
	return peers
}

// SetModel sets what this member reports about its links; see Model.
func (g *Group) SetModel(m Model) {
	g.ordinary.SetModel(m)
	g.express.SetModel(m)
}

// Algorithm returns the algorithm of the op last started, apart from express ones.
func (g *Group) Algorithm() Algorithm { return g.ordinary.Algorithm() }

// Start begins the next op; see Op. The links need not be up yet. If the group has ended, the op is dropped.
// Start panics as Reducer.Start does, and while a result is due: only an Open op without its header may be in progress.
func (g *Group) Start(op Op) {
	if g.ended {
		return
	}
	if g.Waiting() {
		panic(fmt.Sprintf("allreduce: op %d started while op %d is in progress", op.Seq, g.awaitedLane().Seq()))
	}
	l := g.lane(op.Express)
	l.out, l.inOp = op.Out, true
	g.settle(l.Start(op, g.outlet.Send))
}

// Ready marks elements of an open op as final; see Reducer.Ready. It does nothing if the group has ended.
func (g *Group) Ready(lo, hi int) {
	if !g.ended {
		g.ordinary.Ready(lo, hi, g.outlet.Send)
		g.settle(0, nil)
	}
}

// Head passes the header of an open op. It does nothing if the group has ended, and panics during an express op.
func (g *Group) Head(header []byte) {
	if g.express.inOp {
		panic("allreduce: Head called during an express op")
	}
	if !g.ended {
		g.ordinary.Head(header, g.outlet.Send)
		g.settle(0, nil)
	}
}

// Receive processes a frame from a peer, in the order in which that peer sent those of its lane.
func (g *Group) Receive(from int, f Frame) {
	switch {
	case g.ended:
	case f.Kind == Closing:
		g.closedBy(from, f)
	default:
		g.settle(from, g.lane(f.Express).Receive(from, f, g.outlet.Send))
	}
}

// Defer leaves large tasks to the driver; see Reducer.Defer.
func (g *Group) Defer() {
	g.ordinary.Defer()
	g.express.Defer()
}

// NextTask returns a task that the driver must run and complete, or nil. A group that has ended has none.
func (g *Group) NextTask() *Task {
	if g.ended {
		return nil
	}
	if t := g.express.NextTask(); t != nil {
		return t
	}
	return g.ordinary.NextTask()
}

// Complete continues after a task has run. It does nothing if the group has ended.
func (g *Group) Complete(t *Task) {
	if !g.ended {
		g.settle(t.r.Complete(t, g.outlet.Send))
	}
}

// Admit accepts a link that a peer has opened, and returns the peer's rank. An error gives the reason for rejecting the link.
// If the group has ended, the rank is -1, and the peer should get the closing note.
func (g *Group) Admit(from string) (rank int, err error) {
	rank = slices.Index(g.cfg.Names, from)
	self := g.cfg.Config.Rank
	switch {
	case g.ended:
		return -1, nil
	case rank < 0 || !slices.Contains(g.peers, rank) || !Opens(rank, self, g.cfg.Config.World):
		return -1, fmt.Errorf("%s must not open a stream to %s in view %v", from, g.cfg.self(), g.cfg.Config.Fence)
	case g.up[rank]:
		return -1, fmt.Errorf("%s has already opened its stream of view %v", from, g.cfg.Config.Fence)
	}
	g.isUp(rank)
	return rank, nil
}

// Taken is called when a peer has accepted the link that this member opened.
func (g *Group) Taken(peer int) { g.isUp(peer) }

func (g *Group) isUp(peer int) {
	g.up[peer] = true
	if !slices.ContainsFunc(g.peers, func(p int) bool { return !g.up[p] }) {
		g.ordinary.Linked()
		g.express.Linked()
	}
}

// Unreached is called when a peer can't be reached at the moment. That ends the group if the peer is a neighbour in
// the ring. Otherwise the result is true, and the driver should try again later.
func (g *Group) Unreached(peer int, reason string) (again bool) {
	if Neighbours(g.cfg.Config.Rank, peer, g.cfg.Config.World) {
		g.Lost(peer, reason)
	}
	return !g.ended
}

// Lost is called when the connection to a peer has ended without a closing note.
func (g *Group) Lost(peer int, reason string) {
	g.end(ClosingNote{By: g.cfg.self(), Blame: g.cfg.Names[peer], Reason: strings.TrimSpace(reason)})
}

// Refused is called when a peer has rejected the link: it is in another view, and no node is to blame.
func (g *Group) Refused(peer int, reason string) {
	g.end(ClosingNote{By: g.cfg.self(), Reason: fmt.Sprintf("refused by %s: %s", g.cfg.Names[peer], reason)})
}

// Protocol is called when a peer has violated the protocol.
func (g *Group) Protocol(peer int, err error) { g.Lost(peer, "protocol: "+err.Error()) }

// Setup ends the group if a link to a neighbour in the ring is still missing, limit after the group's start. A
// peer that has not accepted a link is blamed before one that has not opened one.
func (g *Group) Setup(limit time.Duration) {
	self, world := g.cfg.Config.Rank, g.cfg.Config.World
	for _, opens := range [...]bool{true, false} {
		for _, p := range g.peers {
			switch {
			case g.up[p] || Opens(self, p, world) != opens || !Neighbours(self, p, world):
			case opens:
				g.Lost(p, fmt.Sprintf("has not accepted the stream within %s", limit))
			default:
				g.Lost(p, fmt.Sprintf("has not opened its stream within %s", limit))
			}
		}
	}
}

// Close ends the group. blame is the name of the node at fault, or "".
func (g *Group) Close(ending Ending, blame, reason string) {
	g.end(ClosingNote{By: g.cfg.self(), Blame: blame, Reason: reason, Ending: ending})
}

// settle delivers the result if the op in progress is complete, or ends the group if peer from violated the protocol.
func (g *Group) settle(from int, err error) {
	if err != nil {
		g.Protocol(from, err)
		return
	}
	l := g.awaitedLane()
	headers, ok := l.Done()
	if !ok || !l.inOp {
		return
	}
	out := l.out
	l.out, l.inOp = nil, false
	g.outlet.Done(l.Seq(), headers, l.Total(), out)
}

// closedBy ends the group with the note of a peer.
func (g *Group) closedBy(peer int, f Frame) {
	if f.Fence != g.cfg.Config.Fence {
		g.Protocol(peer, fmt.Errorf("%v instead of a closing note of view %v", f, g.cfg.Config.Fence))
		return
	}
	note, err := ParseClosingNote(f.Payload)
	if err != nil {
		g.Protocol(peer, err)
		return
	}
	g.end(note)
}

// end ends the group, unless it has ended already.
func (g *Group) end(note ClosingNote) {
	if g.ended {
		return
	}
	g.ended, g.note = true, note
	g.ordinary.out, g.ordinary.inOp = nil, false
	g.express.out, g.express.inOp = nil, false
	g.outlet.End(note)
}
