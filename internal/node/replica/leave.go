package replica

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// A node that is asked to leave loses no completed step, and exits within seconds however long a step takes:
//
//	Leave ─► [handover] ─► announce ─┬─ the step and the closing all-reduce end within leaveWait ─┬─► Save ─► Exit
//	                                 └─ or the node closes the group, and the step is recomputed ─┘
const (
	leaveWait     = 3 * time.Second
	cancelWait    = 2 * time.Second  // for the abandoned computation to end; the checkpoint is written meanwhile
	handoverLimit = 20 * time.Second // leaves time for a checkpoint within the usual 30 s between SIGTERM and SIGKILL
	callAgain     = time.Second
)

// handover lets the last member leave while standby nodes have an older state. It calls one of them, and announces its exit once their view
// has started. It leaves after the first step of that view or, if steps are slow, as soon as the other node has copied the state.
type handover struct {
	began    time.Time // zero without a handover
	nextCall time.Time
}

func (n *Node) hasSlowSteps() bool { return n.health.stepTime > leaveWait }

// Leave starts an orderly exit, with a checkpoint of the last completed step.
func (n *Node) Leave(now time.Time) {
	if n.leaving || n.over || !n.handover.began.IsZero() {
		return
	}
	if n.isLastMember() && len(n.views.Standbys()) > 0 {
		n.handover.began = now
		n.saveBeforeHandover()
	} else {
		n.announceLeave(now)
	}
	n.drain(now)
}

// saveBeforeHandover writes a checkpoint of a node that trains alone. A busy successor is slow, and the system may not wait that long.
func (n *Node) saveBeforeHandover() {
	g := n.gen
	if g == nil || g.view.World() > 1 || g.closing || g.faults != nil || g.rollback || n.state.Transition == 0 || n.state.Next == step.Done {
		return
	}
	n.planLastSave()
	n.trySave()
}

// planLastSave makes a checkpoint of the present state due, without an audit.
func (n *Node) planLastSave() {
	n.assumeSound()
	n.snapshots.due = n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Stopping: true})
}

func (n *Node) announceLeave(now time.Time) {
	n.leaving, n.leaveBy = true, now.Add(leaveWait)
	if g := n.gen; g != nil && g.view.World() == 1 && g.started.Add(n.health.stepTime).After(n.leaveBy) {
		n.leaveBy = now // the step would not end in time, and a closing console on Windows leaves only 5 s for the checkpoint
	}
	n.views.Leave(now)
}

// tryLeave ends a leaving node, once that is in no view or has waited long enough.
func (n *Node) tryLeave(now time.Time) {
	g, audited := n.gen, n.proof.sound == n.state.Transition
	switch {
	case !n.leaving, n.exiting != nil:
		return
	case (g != nil || n.views.Bound()) && now.Before(n.leaveBy), g != nil && n.successorCopies(now):
		return
	case n.previous != nil && !audited && !n.isLastMember() && now.Before(n.leaveBy): // the others may be about to announce their exit
		return
	case g != nil && g.paused != nil && !g.closing: // a completed step waits for the disk
		return
	}
	n.abandonStep(now)
	n.exitOnceSaved(Exit{Reason: "left"})
}

// abandonStep closes the group, if there is one, and makes a checkpoint due. A checkpoint counts as proved after a restart, and would
// outlive a rollback of the members that continue. So a state that the closing all-reduce has not audited is saved only if all members
// leave, and it is not under suspicion.
func (n *Node) abandonStep(now time.Time) {
	g, audited := n.gen, n.proof.sound == n.state.Transition
	n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: n.views.Self().ID + " is leaving, and does not wait for the end of the step"})
	unsuspected := g == nil || g.faults == nil && !g.rollback
	if n.state.Transition > 0 && (audited || n.isLastMember()) && unsuspected {
		n.planLastSave()
	}
}

// isLastMember reports whether this node trains, and all other members leave.
func (n *Node) isLastMember() bool {
	g, self := n.gen, n.views.Fact()
	if g == nil {
		g = n.previous
	}
	if g == nil || n.ended != nil || self.Entry == 0 || self.Standby {
		return false
	}
	return !slices.ContainsFunc(g.view.Members, func(m view.Member) bool { return m.Node() != self.Node() && !n.views.Leaves(m.Node()) })
}

// handOver advances a handover.
func (n *Node) handOver(now time.Time) {
	h, g := &n.handover, n.gen
	if h.began.IsZero() || n.leaving || n.over {
		return
	}
	inLastStep := g != nil && g.stop && !g.closing && g.paused == nil
	switch standbys, waited := n.views.Standbys(), now.Sub(h.began); {
	case waited >= handoverLimit, !n.isLastMember(), len(standbys) == 0 && !n.views.Joining():
		n.announceLeave(now)
	case waited >= leaveWait && inLastStep: // the next view waits for this step
		n.abandonStep(now)
		n.trySave()
	case !n.views.Joining() && !now.Before(h.nextCall):
		h.nextCall = now.Add(callAgain)
		ready := slices.IndexFunc(standbys, func(f view.Fact) bool { return f.Reserve.Ready }) // a busy node is not
		n.views.CallAtOnce(standbys[max(ready, 0)], "the last training node is about to leave")
	}
}

// successorCopies reports whether a handover waits for a member that doesn't have the state of the running view yet.
func (n *Node) successorCopies(now time.Time) bool {
	return now.Before(n.handover.began.Add(handoverLimit)) && n.views.PeersThat(func(f *view.Fact) bool {
		return n.gen.view.Rank(f.Node()) >= 0 && !f.Leaving && f.Transition < n.gen.start.Transition
	}) != nil
}
