package replica

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// Node is one node as a state machine. See the package comment.
type Node struct {
	task  *step.Task
	state *step.State
	views *view.Machine
	gen   *generation // this node's part in the running view; nil between views
	out   []Effect    // since the last Take

	proof     proof     // which versions of the state were compared and checked
	snapshots snapshots // the copy of the last sound state, for checkpoints and rollbacks
	health    health    // failure detection
	donor     donation  // what this node keeps for joining nodes
	learner   *learner  // copies the state from other nodes; nil if this node does not
	learning  struct {
		tries    int       // failed attempts to join as a learner, in a row
		requests uint64    // sent so far
		kept     *transfer // the incomplete state of the last attempt; nil if there is none
	}
	entrance entrance // whether this node may ask to join

	standby  standby                 // this node's part while it is on standby
	handover handover                // passes the state or the data to other nodes before this node leaves
	safety   safety                  // whether this machine may be turned off
	stop     *runStop                // nil unless the whole run is being stopped
	starting map[view.Node]view.Fact // the live nodes that have no run fingerprint yet, since they are copying the data or the base
	measured measured                // how fast the cluster is

	sums  step.Sums         // memory for gradients, so that an all-reduce can start before its sum is complete; may be empty
	share step.Contribution // of the running attempt, once it is computed

	shards shard.Range // that it owns in the running or the last view; empty if the task has none

	noise         step.NoiseWatch     // all members measure, since any may have rank 0 when the forecast is due
	epochGradient *step.EpochGradient // for EpochEnded; nil if that is not used
	offersEpochs  bool                // see epoch_offer.go
	fed           report.FeedPace     // see feed.go

	parallel step.ParallelFor
	clock    func(f func()) time.Duration // calls f and measures it
	copying  time.Duration                // time spent on copies of the state
	copies   int
	minNodes int
	evenPace bool // see HostConfig.Even
	base     Base

	leaving bool      // it has announced its exit
	leaveBy time.Time // when it stops waiting for the end of a step then
	stays   bool      // see HostConfig.Stay
	ended   *ended    // set once the run is finished and this node has the final state
	exiting *Exit     // the process ends with it when the last checkpoint is written and no other node needs this one; nil before
	over    bool      // the process has ended

	hasLostState bool // see exitIfStateIsLost

	previous *generation // the last one that ended, until the next view is reported
	phases   Phases
	changes  memberChanges
}

// Phases is the time that the steps of this process took. No part ever decreases.
type Phases struct {
	Steps   uint64
	Input   step.Input    // Waited is a part of Compute
	Update  time.Duration // from the end of an all-reduce to the next computation
	Compute time.Duration // waiting for samples, forward, backward, rounding
	Reduce  time.Duration // waiting for the slowest rank, and the all-reduce
}

// NewNode returns a node with state s, which belongs to the node from then on. It never copies a large state.
func NewNode(t *step.Task, s *step.State, large bool, cfg view.Config, now time.Time) *Node {
	n := &Node{
		task: t, state: s, minNodes: cfg.MinNodes, starting: map[view.Node]view.Fact{},
		proof:     proof{compared: noVersion, sound: noVersion, proved: s.Transition, auditStep: s.Step},
		snapshots: snapshots{policy: newCadence(t, now), version: noVersion, written: s.Transition, savedStep: s.Step},
		health:    health{stuck: map[view.Node]bool{}},
		parallel:  step.Sequential, clock: func(f func()) time.Duration { f(); return 0 },
	}
	sums := step.ChecksumsOf(s, step.Sequential)
	n.views = view.New(cfg, view.StateVersion{Transition: s.Transition, Step: s.Step, Digest: step.FastDigest(s, sums), Proved: n.proof.proved}, now)
	if !large {
		n.snapshots.spare = step.NewState(t)
	}
	if s.Transition > 0 { // it comes from a checkpoint, so it is sound
		n.snapshots.version, n.snapshots.sums = s.Transition, sums
		if !large {
			step.CopyState(n.snapshots.spare, s, step.Sequential)
		}
	}
	n.entrance = entrance{dataLeft: unknownDataLeft, withdrewAt: noVersion}
	n.donor.limits = DonorLimits{}.withDefaults(s)
	if s.Next == step.Done {
		n.endWith(now, sums)
	}
	n.drain(now)
	return n
}

// Take returns the effects since the last call, in order.
func (n *Node) Take() []Effect {
	n.exitIfStateIsLost()
	out := n.out
	n.out = nil
	return out
}

func (n *Node) emit(e Effect) { n.out = append(n.out, e) }

// State gives read access to the state between events.
func (n *Node) State() *step.State { return n.state }

// Views gives read access to the view machine between events.
func (n *Node) Views() *view.Machine { return n.views }

// View returns the running view and this node's rank in it, or nil and -1.
func (n *Node) View() (*view.View, int) {
	if n.gen == nil {
		return nil, -1
	}
	return n.gen.view, n.gen.rank
}

// Copying reports whether the node copies the state that its view starts from, while the other members wait.
func (n *Node) Copying() bool { return n.learner != nil && n.learner.inView }

// Phases returns the time that the steps of this process took.
func (n *Node) Phases() Phases { return n.phases }

// Digest returns the SHA-256 of the whole state.
func (n *Node) Digest() [32]byte { return step.Digest(n.task, n.state) }

// Pong returns the answer to a ping. AnswerPing adds what the node doesn't know.
func (n *Node) Pong(now time.Time) view.Pong {
	coordinator, _ := n.views.Status(now)
	p := view.Pong{Fact: n.views.Fact(), Generation: n.views.Generation(), Coordinator: coordinator, Beat: n.health.work.idleTicks}
	if n.gen != nil {
		p.Running = n.gen.name
	}
	if n.AwaitsRetry() {
		p.Delayed = n.state.Transition + 1
	}
	return p
}

// --- events of the cluster ---

// Up reports a fact about another node that gossip has received.
func (n *Node) Up(now time.Time, f view.Fact) {
	if f.Trajectory == ([32]byte{}) {
		n.starting[f.Node()] = f
		return
	}
	delete(n.starting, f.Node())
	n.views.Up(now, f)
	if f.Stopped && f.Trajectory == n.task.Trajectory {
		n.Stop(now)
	}
	n.reportView(now)
	if n.learner != nil && n.gen == nil {
		n.learner.updateAddresses()
		n.learner.addDonors()
		n.learner.suspectReplaced(now, f)
	}
	n.drain(now)
}

// Down reports that another node left, or that gossip considers it dead.
func (n *Node) Down(now time.Time, gone view.Fact, left bool) {
	delete(n.starting, gone.Node())
	n.views.Down(now, gone, left)
	if l := n.learner; l != nil {
		if i := slices.IndexFunc(l.donors, func(d donor) bool { return d.Node() == gone.Node() }); i >= 0 {
			l.drop(i)
		}
	}
	n.drain(now)
}

// Receive handles a message from another node.
func (n *Node) Receive(now time.Time, m view.Msg) { n.views.Receive(now, m); n.drain(now) }

// Undelivered reports that a message to another node may be lost.
func (n *Node) Undelivered(now time.Time, to view.Node) {
	n.views.Undelivered(now, to)
	n.drain(now)
}

// Ponged handles the answer to a ping.
func (n *Node) Ponged(now time.Time, who view.Node, p view.Pong) {
	if g := n.gen; g != nil {
		if rank := g.view.Rank(who); rank >= 0 {
			g.answered(now, rank, p)
		}
	}
	n.views.Ponged(now, who, p)
	n.drain(now)
}

// PingFailed reports that a ping was not answered. certain is set if the process is known to be gone.
func (n *Node) PingFailed(now time.Time, p view.Ping, certain bool, reason string) {
	n.views.PingFailed(now, p, certain, reason)
	if n.learner != nil {
		n.learner.dropLost(p.To)
	}
	n.drain(now)
}

// Measured reports the speed of this node in samples per second.
func (n *Node) Measured(now time.Time, speed float32) { n.views.Measured(speed); n.drain(now) }

// Overloaded reports how much longer than usual this node's timeouts must be: see view.Fact.
func (n *Node) Overloaded(now time.Time, overload uint8) { n.views.Overloaded(overload); n.drain(now) }

// HasData reports how much of the training data this node has.
func (n *Node) HasData(now time.Time, d view.DataCopy) {
	n.views.HasData(d)
	n.entrance.dataLeft = unknownDataLeft
	n.drain(now)
}

// Ready reports that gossip has found the other nodes, or that there are none.
func (n *Node) Ready(now time.Time) { n.views.Ready(now); n.drain(now) }

// Readdressed reports a new address at which other nodes reach this one.
func (n *Node) Readdressed(now time.Time, addr string) { n.views.Readdressed(now, addr); n.drain(now) }

// Tick advances the timers. wires holds the connections of the group by rank; it is nil if there is no group.
func (n *Node) Tick(now time.Time, wires []Wire) {
	if g := n.gen; g != nil && g.open && !g.closing {
		n.pingAwaited(now, wires)
		for rank, w := range wires {
			if n.gen == g && !g.closing && w != (Wire{}) { // most ranks of a large group have no link
				n.checkMember(now, rank, w)
			}
		}
	}
	n.views.Tick(now)
	if s := n.donor.serving; s != nil && !s.forgetSilent(now) {
		n.donor.serving = nil
	}
	n.donor.recent.forgetSilent(now)
	n.announceReserve(now)
	n.saveWithoutRoom(now)
	if now.Sub(n.safety.checkedAt).Abs() >= checkSafetyEvery {
		n.reportSafety(now)
	}
	if n.gen != nil && (n.gen.computing || n.gen.exchanging.isRunning()) {
		n.copyForLearners()
	}
	n.drain(now)
}

// --- effects ---

// drain performs the effects of the view machine, and passes on those that are for the Host.
func (n *Node) drain(now time.Time) {
	for {
		n.followStandby(now)
		n.dropWorkWhileBusy()
		n.handOver(now)
		effects := n.views.Take()
		if n.over {
			return
		}
		if len(effects) == 0 {
			break
		}
		for _, e := range effects {
			n.perform(now, e)
		}
	}
	n.tryLeave(now)
	n.tryExit(now)
}

func (n *Node) perform(now time.Time, e view.Effect) {
	switch e := e.(type) {
	case view.Boundary:
		if n.gen != nil {
			n.gen.stop = true
		}
	case view.Halt:
		n.closeGroup(now, e.Cause)
	case view.Install:
		if n.exiting == nil {
			n.install(now, e)
		}
	case view.Ping:
		e.Timeout += n.extraPatience(now, e.To)
		n.emit(e)
	case view.Fail:
		n.fail(now, &step.FatalError{Err: e.Err})
	case view.Expelled:
		n.exit(Exit{Err: &ExpelledError{n.views.Self().ID, e.Reason, e.Final}})
	case view.Note:
		kind := report.EventKind(e.Kind)
		if kind == report.EventLost {
			n.changes.lost++
		}
		n.report(now, kind, e.Node.ID, e.Text, 0)
	default:
		n.emit(e)
	}
}

// report emits an event about a node, or "" for none.
func (n *Node) report(now time.Time, kind report.EventKind, node, text string, took time.Duration) {
	e := report.Event{Time: now, Kind: string(kind), Step: n.state.Step, Node: node, Text: text, Millis: Millis(took)}
	if n.gen != nil {
		name := n.gen.view.Name()
		e.Generation, e.View = n.gen.view.Generation, hex.EncodeToString(name[:8])
	}
	n.emit(Report{e})
}

// --- the state ---

// stateVersion describes the state to other nodes.
func (n *Node) stateVersion() view.StateVersion {
	return view.StateVersion{Transition: n.state.Transition, Step: n.state.Step, Digest: n.digest(), Proved: n.proof.proved, Recall: n.proof.rollback}
}

// replaceState installs a state that was copied from other nodes. The node's own snapshot stays usable for a rollback if other nodes have
// confirmed it.
func (n *Node) replaceState(s *step.State) {
	if n.snapshots.version > min(n.proof.proved, s.Transition) {
		n.snapshots.version = noVersion
	}
	n.state, n.snapshots.due, n.donor.current, n.donor.serving = s, false, nil, nil
	n.donor.recent, n.learning.kept = recentCopy{}, nil
	n.proof.compared, n.proof.sound, n.proof.auditStep, n.proof.proved = noVersion, noVersion, s.Step, 0
	n.views.Finished(s.Next == step.Done)
}

// copyState copies the state to dst. Training waits for it.
func (n *Node) copyState(dst *step.State) {
	n.copying += n.clock(func() { step.CopyState(dst, n.state, n.parallel) })
	n.copies++
}
