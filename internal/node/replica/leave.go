package replica

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/net/view"
)

// A node that is asked to leave loses no completed step, and exits within seconds however long a step takes:
//
//	Leave ─► [handover] ─► announce ─┬─ the step and the closing all-reduce end within leaveWait ─┬─► Save ─► Exit
//	                                 └─ or the node closes the group, and the step is recomputed ─┘
const (
	leaveWait  = 3 * time.Second
	cancelWait = 2 * time.Second // for the abandoned computation to end; the checkpoint is written meanwhile
)

func (n *Node) hasSlowSteps() bool { return n.health.stepTime > leaveWait }

// Leave starts an orderly exit, with a checkpoint of the last completed step.
func (n *Node) Leave(now time.Time) {
	switch {
	case n.stop != nil:
		n.stop.abandoned = true
	case n.leaving || n.over || !n.handover.began.IsZero():
	case !n.beginHandover(now):
		n.announceLeave(now)
	}
	n.drain(now)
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
	switch began := n.handover.began; {
	case began.IsZero():
	case n.hasSlowSteps(): // a successor's step would not end within the limit either
		n.leaveBy = now
	case n.leaveBy.Sub(began) > handoverLimit:
		n.leaveBy = began.Add(handoverLimit)
	}
	n.views.Leave(now)
}

// tryLeave ends a leaving node, once that is in no view or has waited long enough.
func (n *Node) tryLeave(now time.Time) {
	g, audited := n.gen, n.proof.sound == n.state.Transition
	switch {
	case !n.leaving, n.exiting != nil:
		return
	case n.onlyAwaitsReader(now), n.onlyAwaitsBatch(now):
	case (g != nil || n.views.Bound()) && now.Before(n.leaveBy):
		return
	case n.previous != nil && !audited && !n.isLastMember() && now.Before(n.leaveBy): // the others may be about to announce their exit
		return
	case g != nil && g.paused != nil && !g.closing: // a completed step waits for the disk
		return
	}
	n.reportSuccessors(now)
	n.reportLastSource(now)
	n.abandonStep(now)
	n.exitOnceSaved(Exit{Reason: "left"})
}

// abandonStep closes the group, if there is one, and makes a checkpoint due. A checkpoint counts as proved after a restart, and would
// outlive a rollback of the members that continue. So a state that the closing all-reduce has not audited is saved only
// if no member is known to continue, and it is not under suspicion.
func (n *Node) abandonStep(now time.Time) {
	g, audited := n.gen, n.proof.sound == n.state.Transition
	n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: n.views.Self().ID + " is leaving, and does not wait for the end of the step"})
	unsuspected := g == nil || g.faults == nil && !g.rollback
	if n.state.Transition > 0 && (audited || n.isLastMember()) && unsuspected {
		n.planLastSave()
	}
}

// isLastMember reports whether this node trains, and all other members leave, are lost, or are still copying its state.
// When the run is stopped, all members leave, however late gossip reports that.
func (n *Node) isLastMember() bool {
	g, self := n.gen, n.views.Fact()
	if g == nil {
		g = n.previous
	}
	if g == nil || n.ended != nil || self.Entry == 0 || self.Standby {
		return false
	}
	if n.stop != nil {
		return true
	}
	withoutState := slices.Concat(n.copiers(), n.views.Lost())
	return !slices.ContainsFunc(g.view.Members, func(m view.Member) bool {
		lacksState := slices.ContainsFunc(withoutState, func(f view.Fact) bool { return f.Node() == m.Node() })
		return m.Node() != self.Node() && !n.views.Leaves(m.Node()) && !lacksState
	})
}
