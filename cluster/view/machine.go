// Package view is the low-level membership protocol, which decides which nodes train together; most users don't need it.
//
// A [View] is a list of members. Installing it on a node opens an all-reduce group; any different view gets a new group. Each
// node runs a [Machine], which turns events (messages, broken links, gossip updates, time) into effects (send a message, ping a
// node, start training). A machine is a value: it has no goroutine, clock, socket or lock.
//
// There is no quorum and no log. Whichever nodes compute a step, the result is bit-identical, so a wrong belief about which
// nodes are alive costs time but never correctness. The newest view wins.
//
// # How a view changes
//
// The coordinator proposes views. It is the most senior living node: the one that has been a member for longest,
// with ties broken by name. It needs no election, since every member has the same list.
//
//	coordinator                                  each member
//	     │ ─── Propose ──────────────────────────► │ Refuse, if it knows a newer view
//	     │ ◄────────────────────────────── Hold ── │ accepted, but a step is running: its group ends after that step
//	     │ ◄── Ack(version, digest of its state) ─ │ accepted, and its old group is closed
//	     │                                         │
//	     │ once all have acknowledged:             │
//	     │ ─── Start(greatest version) ──────────► │ copies the state if it is behind, then trains
//
// A member that has the coordinator's last view gets a Change of it instead of the whole proposal, and may Ask for
// the whole. Every message is retransmitted until it is answered, so any of them may be lost.
//
// # States of a machine
//
//	         Install                Boundary or Halt
//	idle ──────────────► running ─────────────────────► stopping
//	 ▲                      │                              │
//	 └──────── Quiet ───────┴──────────── Quiet ───────────┘
//
// While idle, a node has no group and its state is consistent: it proposes, acknowledges, or waits for the coordinator.
// A group ends after a step that all members complete (Boundary), because nodes wait to join, a member leaves or has
// accepted another view. Or it ends at once (Halt), because a member is lost. [Machine.Quiet] reports the end.
//
// # When the coordinator dies
//
//  1. Its links break. Training ends the group on every member and calls Quiet, which names the lost node.
//  2. Each member pings that node (suspect). A refused connection proves within a millisecond that the process is
//     gone; silence counts after PingAfter (lose).
//  3. For all of them the next node in seniority is the coordinator now (coordinator, in peers.go). It proposes the
//     remaining members (considerProposing). The others send it a Hello, in case it has not noticed the loss yet, and
//     ping it while no proposal comes (awaitProposal).
//  4. The view starts, and training repeats the step that was interrupted.
//
// A coordinator that dies between Propose and Start is pinged by the members that have accepted its view
// (awaitStart); they drop that view and continue with step 3. Any other member that dies is lost in the same way, and the
// coordinator proposes a view without it.
//
// # When the run is finished
//
// The members of the last view confirm the final state and end ([Machine.End]). They are no longer in any view, and reject proposals.
// While such a node lives, it is a source: any other node that hears of it ends its group, proposes nothing, and copies the final
// state. So no node continues a finished run, unless it cannot reach any source.
//
// # Standby
//
// The coordinator may send members to standby ([Machine.Rest]) and call them back ([Machine.Call]): see standby.go.
//
// # Timeouts
//
//	Retry      200 ms  repeat an unanswered message; more with over 1000 members, so that the coordinator keeps up
//	PingAfter  1 s     evict a node that does not answer a ping. Up to 2.5 s for a node that was slow to answer:
//	                   a machine that swaps stays a member, and a frozen one is out within five seconds
//	Patience   10 s    evict a node that answers pings but makes no progress in an exchange; up to 40 s for a node
//	                   that was lost before
//	Gather     200 ms  batch the nodes that arrive within this time, since each view change pauses training
//	ExpectFor  10 s    wait for other nodes before the very first view
//
// On an overloaded machine all of them are longer: see overload.go.
package view

import "time"

// Config identifies a node and sets the timeouts of its machine, which the package comment explains.
type Config struct {
	Self      Fact          // ID, Incarnation, Addr, Trajectory, Zone and MayStandBy
	MinNodes  int           // with fewer living nodes, those on standby included, training waits; the coordinator's value counts
	Expect    int           // number of nodes to wait for before the very first view
	ExpectFor time.Duration // how long to wait for them
	Await     bool          // wait for others without a time limit: until Ready, and for nodes that don't respond to calls
	Gather    time.Duration // nodes that join within this time enter together
	Retry     time.Duration // between retransmissions of an unanswered message
	PingAfter time.Duration // how long a ping may take before a node counts as lost
	Patience  time.Duration // how long an exchange may go without progress
	Follow    bool          // this node starts as a learner, until Caught: see Fact.Following
}

// DefaultConfig returns timeouts that suit both local and wide-area networks.
func DefaultConfig(self Fact) Config {
	return Config{
		Self: self, MinNodes: 1, ExpectFor: 10 * time.Second,
		Gather: 200 * time.Millisecond, Retry: 200 * time.Millisecond,
		PingAfter: time.Second, Patience: 10 * time.Second,
	}
}

type phase int

const (
	idle     phase = iota // no group; the state is consistent
	running               // a group is installed
	stopping              // a group is installed and was asked to end
)

func (p phase) String() string { return [...]string{"idle", "running", "stopping"}[p] }

// Machine is one node's protocol state machine. Pass events to its methods; after each, Take returns the effects to perform.
// It is not safe for concurrent use.
type Machine struct {
	cfg     Config
	self    Fact
	effects []Effect

	now        time.Time // the machine's own clock: see advance
	callerTime time.Time // the time that came with the last event

	// The other nodes: see peers.go.
	peers       map[Node]*peer
	counts      [numMarks]int // peers that have each mark
	coord       *peer         // the coordinator, nil for this node; valid while coordKnown
	coordSenior Member        // its seniority
	coordKnown  bool
	expiring    []*peer   // peers with an excludedUntil or skippedUntil
	nextExpiry  time.Time // the earliest of these times and yieldUntil; zero if there are none
	dead        []deadPeer
	strained    []*peer   // peers with longer timeouts than the usual ones
	relaxed     time.Time // when these timeouts were last shortened
	pingedAll   time.Time // when all members were last pinged at once
	badLinks    map[pair]*badLink
	expulsions  map[string]int // how often a node was expelled, by ID

	// The group of this node.
	phase     phase
	final     bool         // no step follows the state of this node; whether all members have confirmed it is another question: see End
	last      *View        // the newest view that was installed; nil before the first, and when others continued without this node
	lastStart Start        // the message that started last, if this node proposed it
	state     StateVersion // valid while idle
	fruitless int          // views in a row in which no step was completed

	// The next view, as any member sees it.
	generation     uint64 // of the newest proposal that was accepted or heard of
	generationName Name   // its view, if accepted
	accepted       *View  // acknowledged, or held until the group has ended; nil if there is none
	ackSent        time.Time
	groupBroken    bool      // accepted omits a member of the running group that does not leave: the group must have broken
	waiting        time.Time // since when this node waits for a proposal or a start
	helloSent      time.Time
	lost           Node // the member by whose loss the last group ended; zero if none was lost
	reportLoss     bool // this node noticed that loss and has not reported it to the coordinator yet

	// The next view, as the coordinator sees it.
	proposal      *proposal       // nil if there is none
	started       time.Time       // when the machine was made, or with Config.Await when it was Ready
	othersFound   bool            // gossip has found other nodes, or there are none to find
	unreached     map[Node]string // with Config.Await, before the first view: nodes that gossip finds and calls don't reach, and their addresses
	joinsSince    time.Time       // since when nodes wait to join
	lastJoin      time.Time       // when the last of them came
	graceUntil    time.Time       // another member ended the group and is about to propose
	yieldUntil    time.Time       // this node lets another one coordinate; zero if it does not
	rejections    int             // of this node's proposals, in a row
	proposeAfter  time.Time       // a pause after fruitless views
	waitingFor    string          // why no view is proposed; "" if nothing is missing
	waitingSince  time.Time       // since when there is such a reason
	waitingLogged bool

	unannounced  int   // calls of Measured since the last announcement
	toldOverload uint8 // the Fact.Overload that was announced early
	leaving      bool
	stoodBy      bool // this node has been on standby
	watched      Node // on standby: the coordinator that it pings
}

// New returns the machine of a node that has the given state.
func New(cfg Config, s StateVersion, now time.Time) *Machine {
	m := &Machine{
		cfg: cfg, self: cfg.Self, unreached: map[Node]string{}, peers: map[Node]*peer{}, badLinks: map[pair]*badLink{}, expulsions: map[string]int{},
		state: s, started: now, waiting: now, now: now, callerTime: now,
	}
	m.self.Transition, m.self.Following = s.Transition, cfg.Follow
	m.emit(Announce{m.self})
	return m
}

// Take returns the effects since the last call, in order.
func (m *Machine) Take() []Effect {
	effects := m.effects
	m.effects = nil
	return effects
}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

func (m *Machine) send(to Node, addr string, msg Msg) {
	msg.From = m.self
	m.emit(Send{to, addr, msg})
}

// Self returns this node's name.
func (m *Machine) Self() Node { return m.self.Node() }

// Fact returns what this node announces about itself.
func (m *Machine) Fact() Fact { return m.self }

// Running returns the view whose group is installed, or nil.
func (m *Machine) Running() *View {
	if m.phase == idle {
		return nil
	}
	return m.last
}

// hasTrained reports whether this node is or was a member, and so waits for no other node before a view.
func (m *Machine) hasTrained() bool { return m.last != nil || m.stoodBy }

// Bound reports whether this node has accepted a view that has not started yet. A leaving node takes part in that view
// and goes after its first step.
func (m *Machine) Bound() bool { return m.accepted != nil }

// Status returns the coordinator, and what a view is waiting for ("" for nothing).
func (m *Machine) Status(time.Time) (coordinator Node, waitingFor string) {
	return m.coordinator(), m.waitingFor
}

// Generation returns the newest generation that this node has heard of.
func (m *Machine) Generation() uint64 { return m.generation }

// --- events ---

// maxStride is the maximum time by which the machine's clock advances between two events.
const maxStride = time.Second

// advance moves the machine's clock, by which all its timeouts are measured. It never goes back and never jumps, so setting the
// system clock neither triggers nor delays a timeout, and a node that was suspended for a minute does not consider the others
// unresponsive. It runs slower while this node or the coordinator is overloaded.
func (m *Machine) advance(callerTime time.Time) {
	m.now = m.now.Add(min(max(callerTime.Sub(m.callerTime), 0), maxStride) / m.slower(m.coord).Stretch(1))
	m.callerTime = callerTime
	m.expire()
	m.forgetDead()
}

func (m *Machine) since(t time.Time) time.Duration { return m.now.Sub(t) }

// Tick advances the clock and handles timeouts.
func (m *Machine) Tick(now time.Time) {
	m.advance(now)
	m.react()
}

// Up reports that gossip has found a node or has an update about it. This does not count as a ping response: gossip may reach
// the node indirectly when this node cannot.
func (m *Machine) Up(now time.Time, f Fact) {
	m.advance(now)
	p := m.peers[f.Node()]
	if p != nil {
		p.down = false
	}
	if p != nil && p.pinging {
		m.hearGeneration(f.Generation)
		p.fact = p.newest(f)
		m.update(p)
	} else {
		m.learn(f)
	}
	m.react()
}

// Down reports that, according to gossip, a node has left or appears dead; f is its last known fact. A node that seems dead
// is pinged before it counts as lost, since on a busy machine gossip is late before links break.
func (m *Machine) Down(now time.Time, f Fact, left bool) {
	m.advance(now)
	n := f.Node()
	delete(m.unreached, n)
	p := m.peers[n]
	if p == nil {
		return
	}
	p.left = f.Leaving
	// While a view runs, only its members are worth a ping: when many nodes die at once, each node would ping all of them. In a large
	// cluster, all nodes would ping one that is merely late; it is enough that the coordinator does, and that all ping the coordinator.
	watches := m.count(available) <= manyNodes || m.coordinator() == m.Self() || m.coordinator() == n
	if watches && (m.inGroup(n) || !left && (m.phase == idle || m.accepted != nil)) {
		m.suspect(n, Node{})
	} else if m.inGroup(n) {
		p.down = true // see install
	} else if !p.gone {
		m.markDead(p)
	}
	m.react()
}

// Suspect reports that a member of the running view is silent in training.
func (m *Machine) Suspect(now time.Time, n Node) {
	m.advance(now)
	m.suspect(n, Node{})
	m.react()
}

// Undelivered reports that a message could not be delivered. The reason may be an old connection, so the node is pinged.
func (m *Machine) Undelivered(now time.Time, n Node) { m.Suspect(now, n) }

// Ponged handles the response to a ping.
func (m *Machine) Ponged(now time.Time, n Node, a Pong) {
	m.advance(now)
	p := m.peers[n]
	if p == nil || a.Fact.Node() != n || a.Fact.check() != nil {
		return
	}
	p.heard = m.now
	delete(m.unreached, n)
	if p.pinging {
		p.lostSilent = p.lostSilent || !p.reporter.IsZero() // the reporter has declared it lost
		if p.lostSilent || m.since(p.pinged) > p.pingTimeout/2 {
			m.allowMoreTime(p)
		}
		m.linkBroke(n, p.reporter)
	}
	m.learn(a.Fact)
	m.hearGeneration(a.Generation)
	if a.Coordinator != n && m.coordinator() == n && m.since(m.waiting) > 3*m.cfg.Retry {
		m.skip(p, 5*m.cfg.Retry) // it does not consider itself the coordinator
	}
	m.react()
}

// PingFailed reports that a ping was not answered, and why. It is certain that the process is gone if the connection was
// refused or reset. Silence counts only if the node was suspected before and has not been heard since the ping; otherwise
// it is the first suspicion. The ping is repeated if the node has turned out to be overloaded since.
func (m *Machine) PingFailed(now time.Time, ping Ping, certain bool, reason string) {
	m.advance(now)
	n := ping.To
	p := m.peers[n]
	switch {
	case p != nil && !certain && (!p.pinging || p.heard.After(ping.Sent)):
		m.suspect(n, Node{})
	case p != nil && !certain && m.slower(p).Overload > 0 && m.pingTimeout(p) > ping.Timeout:
		m.ping(p)
	default:
		m.lose(n, reason)
	}
	if p != nil && p.gone {
		p.lostSilent = !certain
	}
	m.react()
}

// Ready reports that gossip has found other nodes, or that there are none to find. Before that, a node that has never
// trained does not start alone.
func (m *Machine) Ready(now time.Time) {
	m.advance(now)
	if m.cfg.Await && !m.othersFound {
		m.started = m.now
	}
	m.othersFound = true
	m.react()
}

// Readdressed reports that other nodes reach this one at a different address than was guessed.
func (m *Machine) Readdressed(now time.Time, addr string) {
	m.advance(now)
	m.self.Addr, m.coordKnown = addr, false
	m.emit(Announce{m.self})
	m.react()
}

// Progress reports that the running group has completed a step, and the version of the state after it.
func (m *Machine) Progress(version uint64) {
	m.fruitless = 0
	m.self.Transition = version
	m.relaxTimeouts()
}

// Moved reports a new state version of a node that is in no view and has accepted none.
func (m *Machine) Moved(s StateVersion) {
	m.state = s
	m.self.Transition = s.Transition
}

// Caught ends the learner phase: either this node has caught up with the members, or it cannot and they have to wait for it.
func (m *Machine) Caught(now time.Time) {
	m.advance(now)
	if !m.self.Following {
		return
	}
	m.self.Following, m.waiting = false, m.now
	m.emit(Announce{m.self})
	if p := m.peers[m.coordinator()]; p != nil && m.phase == idle && m.accepted == nil {
		m.send(p.fact.Node(), p.fact.Addr, Msg{Hello: &Hello{}})
	}
	m.react()
}

// manyNodes is the number of nodes above which a machine sends fewer messages. Every node passes on every changed fact several times, so
// if more than this announced their progress each second, news of joins and deaths would wait.
const manyNodes = 16

// Measured reports this node's speed in samples per second. Call it about once a second. It is announced together with
// this node's progress, less often in a large cluster.
func (m *Machine) Measured(speed float32) {
	m.self.Speed = speed
	m.unannounced++
	if n := m.count(available); n <= manyNodes || m.unannounced > n/2 { // two facts a second in all
		m.unannounced = 0
		m.emit(Announce{m.self})
	}
}

// announceProgress announces purely informational fields, unless the cluster is large.
func (m *Machine) announceProgress() {
	if m.count(available) <= manyNodes {
		m.emit(Announce{m.self})
	}
}

// Finished reports whether no step follows the state. Then the members still have to confirm it, however few they are.
func (m *Machine) Finished(is bool) { m.final = is }

// Leave starts an orderly exit, after the current step if a group runs. The caller may exit once the group has ended and
// the node is not Bound.
func (m *Machine) Leave(now time.Time) {
	if m.leaving {
		return
	}
	m.advance(now)
	m.leaving, m.self.Leaving, m.coordKnown = true, true, false
	if m.proposal != nil {
		m.dropProposal()
	}
	m.emit(Announce{m.self})
	m.endGroup("this node is leaving")
}

// Quiet reports that the running group has ended, its goroutines included, and the state that this node has now. The
// cause is zero if the members ended the group together after a step; leaving lists those that announced their exit there.
func (m *Machine) Quiet(now time.Time, s StateVersion, cause Cause, leaving []Node) {
	m.advance(now)
	asked := m.phase == stopping
	m.phase, m.state = idle, s
	m.self.Transition = s.Transition
	m.waiting, m.joinsSince = m.now, time.Time{}
	m.lost, m.reportLoss = cause.Blame, cause.By == m.Self() && !cause.Blame.IsZero()
	m.announceProgress()
	for _, n := range leaving {
		if p := m.peers[n]; p != nil {
			p.fact.Leaving = true
			m.update(p)
		}
	}
	switch {
	case !cause.Blame.IsZero():
		m.suspect(cause.Blame, cause.By)
	case cause.Reason == "" && len(leaving) == 0 && !asked:
		m.graceUntil = m.now.Add(2 * m.cfg.Retry)
	}
	if m.accepted != nil {
		m.acknowledge()
	}
	m.react()
}

// Receive handles a message from another node.
func (m *Machine) Receive(now time.Time, msg Msg) {
	if msg.From.Trajectory != m.self.Trajectory || msg.From.Node() == m.Self() {
		return
	}
	m.advance(now)
	m.learn(msg.From)
	from := msg.From.Node()
	m.peers[from].heard = m.now
	switch p := m.peers[from]; {
	case m.isExpelled(p):
		m.sendExpulsion(p)
	case msg.Expel != nil && msg.Expel.Incarnation == m.self.Incarnation:
		m.emit(Expelled{msg.Expel.Reason, msg.Expel.Final})
	case msg.Hello != nil:
		m.onHello(*msg.Hello)
	case msg.Change != nil:
		m.onChange(from, msg.Change)
	case msg.Ask != nil:
		m.onAsk(from, *msg.Ask)
	case msg.Propose != nil:
		m.onPropose(from, msg.Propose)
	case msg.Hold != nil:
		m.onHold(from, *msg.Hold)
	case msg.Ack != nil:
		m.onAck(from, *msg.Ack)
	case msg.Refuse != nil:
		m.onRefuse(from, *msg.Refuse)
	case msg.Start != nil:
		m.onStart(from, *msg.Start)
	case msg.Stop != nil:
		m.onStop(from, *msg.Stop)
	case msg.Rest != nil:
		m.onRest(from, *msg.Rest)
	case msg.Call != nil:
		m.resume(msg.Call.Reason, m.cfg.Follow && !msg.Call.AtOnce)
	}
	m.react()
}

// react does what the machine's state calls for. It runs after every event, so event handlers need not track each other's pending work.
func (m *Machine) react() {
	if m.self.Finished {
		return
	}
	m.pingAll()
	switch {
	case m.leaving:
		if m.accepted != nil {
			m.awaitStart()
		}
	case m.proposal != nil:
		m.pursue()
	case m.accepted != nil:
		m.awaitStart()
	case m.count(source) > 0:
		m.awaitFinalState()
	case m.self.Standby:
		m.standBy()
	case m.coordinator() != m.Self():
		m.joinsSince = time.Time{}
		m.awaitProposal()
	case m.phase == running:
		m.considerJoins()
	case m.phase == idle:
		m.considerProposing()
	}
}
