// Package view is the low-level membership protocol, which decides which nodes train together; most users don't need it.
//
// A [View] is a list of members. Installing it on a node opens an all-reduce group; any different view gets a new group. Each
// node runs a [Machine], which turns events (messages, broken links, gossip updates, time) into effects (send a message, ping a
// node, start training). A machine is a value: it has no goroutine, clock, socket or lock.
//
// There is no quorum and no log. Whichever nodes compute a step, the result is bit-identical, so a wrong belief about which
// nodes are alive costs time but never correctness. The newest view wins.
//
// # Roles
//
// A Machine passes each event to the roles that it concerns. A role uses only those above it in this list, and changes only its own
// fields and those of local:
//
//	local        this node: its fact, clock, running group and effects
//	peers        the other nodes: which are alive, which may train, and which one coordinates
//	member       accepts or rejects proposals, and installs the view that starts
//	admission    tests whether a joining node and the members can call each other
//	coordinator  decides when a view changes and who is in it, and proposes it
//	standby      stays outside the views and watches the coordinator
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
//  3. For all of them the next node in seniority is the coordinator now (election.go). It proposes the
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
// The coordinator may send members to standby ([Machine.Rest]) and call them back ([Machine.Call]): see standby.go. A node
// whose CPUs other programs need goes there by itself ([Machine.Busy]).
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
//	StateWait  10 min  wait for a later state than the available nodes have: see later.go
//
// On an overloaded machine all of them are longer, as are Retry and Patience while many nodes wait for their first view: see overload.go.
package view

import (
	"cmp"
	"time"
)

// Config identifies a node and sets the timeouts of its machine, which the package comment explains.
type Config struct {
	Self      Fact          // ID, Incarnation, Addr, Trajectory, Zone, MayStandBy, Founder, Scores, Data and Room
	MinNodes  int           // with fewer living nodes, those on standby included, training waits; the coordinator's value counts
	Batch     int           // microbatches that the members must have room for: see room.go
	Expect    int           // number of nodes to wait for before the very first view
	ExpectFor time.Duration // how long to wait for them
	Await     bool          // wait for others without a time limit: until Ready, and for nodes that don't respond to calls
	Gather    time.Duration // nodes that join within this time enter together
	Retry     time.Duration // between retransmissions of an unanswered message
	PingAfter time.Duration // how long a ping may take before a node counts as lost
	Patience  time.Duration // how long an exchange may go without progress
	StateWait time.Duration // how long to wait for a node that has a later state than all available nodes
	Earlier   Memory        // from this node's previous process; may be zero
	Follow    bool          // this node starts as a learner, until Caught: see Fact.Following
}

// DefaultConfig returns timeouts that suit both local and wide-area networks.
func DefaultConfig(self Fact) Config {
	return Config{
		Self: self, MinNodes: 1, ExpectFor: 10 * time.Second,
		Gather: 200 * time.Millisecond, Retry: 200 * time.Millisecond,
		PingAfter: time.Second, Patience: 10 * time.Second, StateWait: 10 * time.Minute,
	}
}

// Machine is one node's protocol state machine. Pass events to its methods; after each, Take returns the effects to perform.
// It is not safe for concurrent use.
type Machine struct {
	*local
	peers       *peers
	member      *member
	admission   *admission
	coordinator *coordinator
	standby     *standby
}

// New returns the machine of a node that has the given state.
func New(cfg Config, s StateVersion, now time.Time) *Machine {
	l := &local{cfg: cfg, me: cfg.Self.Node(), self: cfg.Self, now: now, callerTime: now}
	ps := &peers{local: l, byNode: map[Node]*peer{}, unreached: map[Node]string{}, expulsions: map[string]int{}, links: links{l, map[pair]*badLink{}}}
	m := &member{local: l, peers: ps, waiting: now}
	c := &coordinator{local: l, peers: ps, member: m, started: now}
	ps.onUnavailable = c.onUnavailable
	m.setState(s)
	m.remember(cfg.Earlier)
	l.self.Following = cfg.Follow
	l.announce()
	return &Machine{l, ps, m, &admission{local: l, peers: ps}, c, &standby{local: l, peers: ps, member: m}}
}

// Take returns the effects since the last call, in order.
func (m *Machine) Take() []Effect {
	effects := m.effects
	m.effects = nil
	return effects
}

// Self returns this node's name.
func (m *Machine) Self() Node { return m.me }

// Fact returns what this node announces about itself.
func (m *Machine) Fact() Fact { return m.self }

// Running returns the view whose group is installed, or nil.
func (m *Machine) Running() *View { return m.runningView() }

// Bound reports whether this node has accepted a view that has not started yet. A leaving node takes part in that view
// and goes after its first step.
func (m *Machine) Bound() bool { return m.member.accepted != nil }

// Status returns the coordinator, and what a view is waiting for ("" for nothing).
func (m *Machine) Status(time.Time) (coordinator Node, waitingFor string) {
	return m.peers.coordinator(), m.waitingFor
}

// AwaitsOthers reports whether the next view waits for [ForOthers].
func (m *Machine) AwaitsOthers() bool { return m.waitingFor == ForOthers }

// Generation returns the newest generation that this node has heard of.
func (m *Machine) Generation() uint64 { return m.generation }

// Peers returns what is known of the other live nodes, by name.
func (m *Machine) Peers() []Fact { return m.PeersThat(func(*Fact) bool { return true }) }

// PeersThat returns those of the Peers that fulfil a condition, which must not change the fact.
func (m *Machine) PeersThat(condition func(*Fact) bool) (facts []Fact) {
	return m.peers.facts(func(p *peer) bool { return !p.gone && !m.peers.isIgnored(p) && condition(&p.fact) })
}

// Leaves reports whether another node has announced its exit, even if it is gone by now.
func (m *Machine) Leaves(n Node) bool { return m.peers.leaves(n) }

// Failure returns the error that another node has announced with its exit, even if it is gone by now. It returns "" if
// the node has announced none.
func (m *Machine) Failure(n Node) string {
	if p := m.peers.byNode[n]; p != nil {
		return p.failure
	}
	return ""
}

// Lost returns the nodes of this run that were lost in the last ten minutes and have not returned, by name. They have
// not announced an exit, so they may only be overloaded or cut off, and train on alone.
func (m *Machine) Lost() []Fact { return m.peers.lostNodes() }

// Failed returns the nodes of this run that have exited with an error in the last ten minutes and have not returned,
// by name. [Machine.Failure] returns their errors.
func (m *Machine) Failed() []Fact {
	return m.peers.deadNodes(func(p *peer) bool { return p.failure != "" })
}

// --- events ---

// maxStride is the maximum time by which the machine's clock advances between two events.
const maxStride = time.Second

// advance moves the machine's clock, by which all its timeouts are measured. It never goes back and never jumps, so setting the
// system clock neither triggers nor delays a timeout, and a node that was suspended for a minute does not consider the others
// unresponsive. It runs slower while this node or the coordinator is overloaded.
func (m *Machine) advance(callerTime time.Time) {
	m.now = m.now.Add(min(max(callerTime.Sub(m.callerTime), 0), maxStride) / m.slower(m.peers.elected).Stretch(1))
	m.callerTime = callerTime
	m.peers.expire()
	m.peers.forgetDead()
}

// Tick advances the clock and handles timeouts.
func (m *Machine) Tick(now time.Time) {
	m.advance(now)
	m.react()
}

// Up reports that gossip has found a node or has an update about it. This does not count as a ping response: gossip may reach
// the node indirectly when this node cannot.
func (m *Machine) Up(now time.Time, f Fact) {
	m.advance(now)
	m.peers.onUp(f)
	m.react()
}

// Down reports that, according to gossip, a node has left or appears dead; f is its last known fact. A node that seems dead
// is pinged before it counts as lost, since on a busy machine gossip is late before links break.
func (m *Machine) Down(now time.Time, f Fact, left bool) {
	m.advance(now)
	if m.peers.onDown(f, left, m.member.accepted != nil) {
		m.react()
	}
}

// Suspect reports that a member of the running view is silent in training.
func (m *Machine) Suspect(now time.Time, n Node) {
	m.advance(now)
	m.peers.suspect(n)
	m.react()
}

// Ponged handles the response to a ping.
func (m *Machine) Ponged(now time.Time, n Node, a Pong) {
	m.advance(now)
	if m.peers.onPong(n, a) {
		m.member.onPong(n, a)
		m.react()
	}
}

// PingFailed reports that a ping was not answered, and why. It is certain that the process is gone if the connection was
// refused or reset. Silence counts only if the node was suspected before and has not been heard since the ping; otherwise
// it is the first suspicion. The ping is repeated if the node has turned out to be overloaded since.
func (m *Machine) PingFailed(now time.Time, ping Ping, certain bool, reason string) {
	m.advance(now)
	m.peers.onPingFailed(ping, certain, reason)
	m.react()
}

// Undelivered reports that a message could not be delivered. The reason may be an old connection, so the node is pinged.
// A node that has not passed admission is left to that.
func (m *Machine) Undelivered(now time.Time, n Node) {
	if p := m.peers.byNode[n]; p == nil || p.marks&(applicant|unreachable) == 0 || m.Bound() {
		m.Suspect(now, n)
	}
}

// Ready reports that gossip has found other nodes, or that there are none to find. Before that, a node that has never
// trained does not start alone.
func (m *Machine) Ready(now time.Time) {
	m.advance(now)
	m.coordinator.onReady()
	m.react()
}

// Readdressed reports that other nodes reach this one at a different address from now on.
func (m *Machine) Readdressed(now time.Time, addr string) {
	m.advance(now)
	m.self.Addr = addr
	m.haltIfMoved(m.me, addr)
	m.peers.reelect()
	m.announce()
	m.react()
}

// Progress reports that the running group has completed a step, and the version of the state after it.
func (m *Machine) Progress(version uint64) {
	m.coordinator.onProgress()
	m.self.Transition = version
	m.member.onProgress()
	m.peers.relaxTimeouts()
}

// Stepped reports the number of steps in the state after [Machine.Progress].
func (m *Machine) Stepped(step uint64) { m.self.Step = step }

// HasData reports how much of the training data this node has.
func (m *Machine) HasData(d DataCopy) {
	m.self.Data = d
	m.announce()
}

// Stopped reports that this node has stopped with its whole run, and the version and step of its newest checkpoint.
func (m *Machine) Stopped(version, step uint64) {
	m.self.Stopped, m.self.Transition, m.self.Step = true, version, step
	m.announce()
}

// Moved reports that the node has copied a newer state. It must not be Bound.
func (m *Machine) Moved(s StateVersion) { m.member.setState(s) }

// Caught ends the learner phase: either this node has caught up with the members, or it cannot and they have to wait for it.
func (m *Machine) Caught(now time.Time) {
	m.advance(now)
	if m.self.Following {
		m.member.stopFollowing()
		m.react()
	}
}

// Withdraw ends the running group at once, and makes this node a learner again. The members continue without it.
func (m *Machine) Withdraw(now time.Time, reason string) {
	m.advance(now)
	if m.phase != idle {
		m.member.withdraw(reason)
	}
}

// manyNodes is the number of nodes above which a machine sends fewer messages. Every node passes on every changed fact several times, so
// if more than this announced their progress each second, news of joins and deaths would wait.
const manyNodes = 16

// Measured reports this node's speed in samples per second. Call it about once a second. It is announced together with
// this node's progress, less often in a large cluster.
func (m *Machine) Measured(speed float32) {
	m.self.Speed = speed
	m.unannounced++
	if n := m.peers.count(electable); n <= manyNodes || m.unannounced > n/2 { // two facts a second in all
		m.unannounced = 0
		m.announce()
	}
}

// Finished reports whether no step follows the state. Then the members still have to confirm it, however few they are.
func (m *Machine) Finished(is bool) { m.final = is }

// Leave starts an orderly exit, after the current step if a group runs. The caller may exit once the group has ended and
// the node is not Bound.
func (m *Machine) Leave(now time.Time) {
	if m.self.Leaving {
		return
	}
	m.advance(now)
	m.self.Leaving = true
	m.peers.reelect()
	m.coordinator.withdraw()
	m.announce()
	m.endGroup("this node is leaving")
}

// Abort is Leave for a node that has failed. The announcement of its exit carries the reason.
func (m *Machine) Abort(now time.Time, reason string) {
	m.self.Failure = cutFailure(reason)
	if m.self.Leaving {
		m.announce()
	}
	m.Leave(now)
}

// Quiet reports that the running group has ended, its goroutines included, and the state that this node has now. The
// cause is zero if the members ended the group together after a step; leaving lists those that announced their exit there.
func (m *Machine) Quiet(now time.Time, s StateVersion, cause Cause, leaving []Node) {
	m.advance(now)
	m.coordinator.onQuiet(m.phase != stopping && cause.Blame.IsZero() && cause.Reason == "" && len(leaving) == 0)
	m.member.onQuiet(s, cause, leaving)
	m.react()
}

// Receive handles a message from another node.
func (m *Machine) Receive(now time.Time, msg Msg) {
	from := msg.From.Node()
	if msg.From.Trajectory != m.self.Trajectory || from == m.me {
		return
	}
	m.advance(now)
	switch p := m.peers.onMessage(msg.From); {
	case m.peers.isExpelled(p):
		m.peers.sendExpulsion(p)
	case msg.Expel != nil && msg.Expel.Incarnation == m.self.Incarnation:
		m.emit(Expelled{msg.Expel.Reason, msg.Expel.Final})
	case msg.Hello != nil:
		m.member.onHello(*msg.Hello)
	case msg.Change != nil:
		m.onPropose(from, m.member.onChange(from, msg.Change))
	case msg.Ask != nil:
		m.coordinator.onAsk(from, *msg.Ask)
	case msg.Propose != nil:
		m.onPropose(from, msg.Propose)
	case msg.Hold != nil:
		m.coordinator.onHold(from, *msg.Hold)
	case msg.Ack != nil:
		m.coordinator.onAck(from, *msg.Ack)
	case msg.Refuse != nil:
		m.hearGeneration(msg.Refuse.Generation)
		m.member.onRefuse(from, *msg.Refuse)
		m.coordinator.onRefuse(p, *msg.Refuse)
	case msg.Start != nil:
		if m.member.onStart(from, *msg.Start) {
			m.coordinator.onInstall()
		}
	case msg.Stop != nil:
		m.member.onStop(from, *msg.Stop)
	case msg.Rest != nil:
		m.standby.onRest(from, *msg.Rest)
	case msg.Call != nil:
		m.standby.onCall(*msg.Call)
	case msg.Probe != nil:
		m.admission.onProbe(from, msg.Probe)
	case msg.Knock != nil:
		m.peers.tell(from, Msg{Echo: &Echo{}})
	case msg.Echo != nil:
		m.admission.onEcho(p)
	case msg.Reached != nil:
		m.admission.onReached(p, *msg.Reached)
	}
	m.react()
}

// onPropose handles the proposal of another node; v may be nil. Once accepted, it replaces this node's own proposal.
func (m *Machine) onPropose(from Node, v *View) {
	if v != nil && !m.coordinator.stopsRun() && m.member.onPropose(from, v) {
		m.coordinator.onSuperseded()
	}
}

// react lets the role act that the machine's state calls for. It runs after every event, so event handlers need not track each
// other's pending work. A role that hands over to another one returns true.
func (m *Machine) react() {
	for again := !m.self.Finished; again; {
		again = false
		m.peers.pingAll(cmp.Or(m.member.accepted, m.last))
		switch {
		case m.coordinator.proposal != nil:
			m.coordinator.pursue()
		case m.member.accepted != nil:
			again = m.member.awaitStart()
		case m.self.Leaving:
		case m.member.withdrawn:
			again = m.member.leaveWithdrawnView()
		case m.peers.count(source) > 0:
			m.coordinator.resetGathering()
			m.member.awaitFinalState()
		case m.self.Standby:
			m.coordinator.resetGathering()
			again = m.standby.watch()
		case m.standby.stepAside(m.coordinator.staysUntil):
			again = true
		case m.peers.coordinator() != m.me:
			m.coordinator.resetGathering()
			m.member.awaitProposal()
		case m.phase == running:
			m.admission.probeOutsiders()
			m.coordinator.considerJoins()
		case m.phase == idle:
			m.admission.probeOutsiders()
			m.coordinator.considerProposing()
		}
	}
}
