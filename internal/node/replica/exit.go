package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// A node has one way out. It saves its state unless that is in doubt, and names the steps that its exit loses.
//
//	the run is finished (end.go) ─────┐
//	it leaves or stops (leave.go) ────┼─► exitOnceSaved ─► Save ─► tryExit ─► exit
//	it has an error (fail) ───────────┘                                        ▲
//	it is expelled, its disk hangs, or its state is lost ──────────────────────┘

// Abort ends the node with an error.
func (n *Node) Abort(now time.Time, err error) {
	n.fail(now, err)
	n.drain(now)
}

// fail begins an exit with an error.
func (n *Node) fail(now time.Time, err error) {
	if n.over || n.exiting != nil && n.exiting.Err != nil {
		return
	}
	if n.isUnsaved() && !n.isInDoubt(err) {
		n.planLastSave()
	}
	if !n.Saving() {
		n.exit(Exit{Err: err})
		return
	}
	n.closeGroup(now, n.exitCause(Exit{Err: err}))
	n.leaving = true
	n.views.Abort(now, err.Error()) // so that the others don't wait for the checkpoint
	n.exitOnceSaved(Exit{Err: err})
}

// isUnsaved reports whether the state has steps that are not on this node's disk, nor being written.
func (n *Node) isUnsaved() bool {
	return n.state.Transition > 0 && n.state.Transition != n.snapshots.written
}

// isInDoubt reports whether a node that fails with err must not save its state. The state of a run that has diverged
// counts too, since its checkpoint would replace one from which a fork can continue.
func (n *Node) isInDoubt(err error) bool {
	if g := cmp.Or(n.gen, n.previous); g != nil {
		if g.faults != nil || g.rollback || g.fatal != nil && !errors.Is(g.fatal, step.ErrDataChanged) {
			return true
		}
	}
	return n.Copying() || isFatal(err) && !errors.Is(err, step.ErrDataChanged)
}

func isFatal(err error) bool { return errors.As(err, new(*step.FatalError)) }

// exitOnceSaved ends the node as soon as its state is on disk, if it should be there.
func (n *Node) exitOnceSaved(e Exit) {
	if n.proof.sound != n.state.Transition {
		n.snapshots.due = false // the state is not confirmed; an older one is on disk or on other nodes
	}
	n.exiting = &e
	n.trySave()
}

// tryExit ends the node if that is due and nothing is left to do.
func (n *Node) tryExit(now time.Time) {
	if n.gen != nil && n.health.work.closingFor < cancelWait {
		return
	}
	if n.exiting == nil || n.snapshots.writing || n.snapshots.due || n.isNeeded(now) {
		return
	}
	if n.stop != nil && !n.shareCheckpoint(now) {
		return
	}
	if unsaved, ok := errors.AsType[*UnsavedError](n.snapshots.err); ok {
		unsaved.Cause, unsaved.Elsewhere = n.exiting.Err, n.isKeptElsewhere(unsaved.Version)
	}
	n.exiting.Err = errors.Join(n.exiting.Err, n.snapshots.err)
	n.exit(*n.exiting)
}

// exit ends the node at once.
func (n *Node) exit(e Exit) {
	if n.over {
		return
	}
	n.over, e.Lost = true, n.lostSteps(e.Err)
	if wasMember := cmp.Or(n.gen, n.previous) != nil; wasMember && e.Err != nil {
		n.emit(view.Announce{Fact: n.views.Fact().WithFailure(e.Err.Error())}) // for gossip's exit message
	}
	if n.gen != nil {
		n.emit(CloseGroup{n.gen.name, n.exitCause(e)})
		n.cancelWork()
	}
	n.cancelRehearsal()
	n.emit(e)
}

// exitIfStateIsLost ends a node whose device has failed with the only copy of its state. The event that has revealed
// that may have used the undefined state, so none of its effects is performed.
func (n *Node) exitIfStateIsLost() {
	if n.state == nil || n.hasLostState || n.state.Lost() == nil {
		return
	}
	n.hasLostState, n.over, n.out = true, false, nil
	n.exit(Exit{Err: n.state.Lost()})
}

// exitCause returns the cause that is sent to the other members on an exit. A fatal error ends the run on all of them.
func (n *Node) exitCause(e Exit) view.Cause {
	me := n.views.Self()
	fatal := (*step.FatalError)(nil)
	switch {
	case errors.As(e.Err, &fatal):
		return view.Cause{By: me, Reason: fatal.Error(), Fatal: true}
	case e.Err != nil:
		return view.Cause{Blame: me, By: me, Reason: e.Err.Error()}
	}
	return view.Cause{Blame: me, By: me, Reason: e.Reason}
}

// lostSteps describes the steps that an exit with err, which may be nil, loses. It returns "" if it loses none.
func (n *Node) lostSteps(err error) string {
	saved := n.snapshots.savedStep
	if n.stop != nil { // it may have copied a checkpoint
		saved = max(saved, n.stop.Step)
	}
	if n.state.Step <= saved || !isFatal(err) && n.isKeptElsewhere(n.state.Transition) {
		return ""
	}
	steps := fmt.Sprintf("steps %d to %d are", saved+1, n.state.Step)
	if n.state.Step == saved+1 {
		steps = fmt.Sprintf("step %d is", n.state.Step)
	}
	if saved == 0 {
		return steps + " in no checkpoint of this node"
	}
	return fmt.Sprintf("%s in no checkpoint of this node; its newest has step %d", steps, saved)
}

// isKeptElsewhere reports whether the last state of this node, which has the given version, outlives its exit.
func (n *Node) isKeptElsewhere(version uint64) bool {
	switch last := cmp.Or(n.gen, n.previous); {
	case n.stop != nil:
		return n.stop.newest >= version
	case n.ended != nil: // no node learns whether the others have saved the final state, so rank 0 keeps it
		return last == nil || last.rank > 0
	}
	trains := func(f view.Fact) bool { return f.Entry > 0 && !f.Leaving && !f.Standby && !f.Following }
	return !n.isLastMember() && slices.ContainsFunc(n.views.Peers(), trains)
}
