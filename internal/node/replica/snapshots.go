package replica

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// snapshots holds a copy of the last sound state. Checkpoints are written from it, and a rollback returns to it. Of a large state
// it has only the version: see large.go.
type snapshots struct {
	policy  cadence
	spare   *step.State    // the copy; nil for a large state
	source  *step.State    // of the last Save: a copy, or a large state itself; it may not change while writing is set
	version uint64         // of the copy; noVersion if there is none
	sums    step.Checksums // of the copy
	writing bool           // a Save is not answered yet
	due     bool           // the next sound state must be written
	err     error          // why the last state of the run is not on disk

	written      uint64    // the version of the last Save, or at the start; noVersion if that Save failed
	savedStep    uint64    // of the last Save that has succeeded, or at the start
	savedWaiting time.Time // see saveWhileWaiting; zero before the first time

	reload func(upTo uint64) *checkpoint.Snapshot // see Host.reload
}

func (k *snapshots) large() bool { return k.spare == nil }

func (k *snapshots) isDue(m checkpoint.Moment) bool { return k.policy.Due(m) != "" }

// planSave decides after a state change whether a checkpoint is due. It is written once the state is sound, which the next attempt shows.
// A node that trains alone has no other to compare with, so it does not wait for a slow attempt.
func (n *Node) planSave() {
	final := n.state.Next == step.Done
	if n.dueAfterAttempt() && !n.affordsSave() {
		n.snapshots.policy.postponed = true
	}
	due := n.dueAfterAttempt() && n.affordsSave() || n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Finished: final})
	// If the last checkpoint is still being written, this one is skipped.
	if due && (final || n.snapshots.policy.Writes(n.gen.rank) && !n.snapshots.writing) {
		n.snapshots.due = true
	}
	if n.snapshots.due && !final && n.gen.view.World() == 1 && n.hasSlowSteps() {
		n.assumeSound()
		n.trySave()
	}
}

// willSave reports whether the next state must be compared, because this node will write it or give it to learners. A checkpoint that is
// due already is written after a running audit, and needs no second audit.
func (n *Node) willSave() bool {
	k := &n.snapshots
	return k.due && (k.writing || !n.gen.audits()) || n.donor.recent.wanted || n.donor.serving != nil && n.donor.serving.copyWanted ||
		k.policy.Writes(n.gen.rank) && n.dueAfterAttempt() && n.affordsSave()
}

// affordsSave reports whether the budget allows a checkpoint with an audit of its own. Until an audit was timed, it counts as an update.
func (n *Node) affordsSave() bool {
	g := n.gen
	var audit time.Duration
	if g.view.World() > 1 {
		audit = cmp.Or(n.proof.auditTook, g.computed.Sub(g.started))
	}
	return n.snapshots.policy.affords(g.computed, g.view.World(), audit)
}

// planPostponedSave uses an audit that had another reason for a postponed checkpoint. Thus the writers share their audits.
func (n *Node) planPostponedSave() {
	k, g := &n.snapshots, n.gen
	if k.policy.postponed && !k.writing && g.attempt.Kind == step.Update && k.policy.Writes(g.rank) {
		k.due = k.due || k.policy.affords(g.computed, g.view.World(), 0)
	}
}

// dueAfterAttempt reports whether the running attempt is an update that completes an interval between checkpoints.
func (n *Node) dueAfterAttempt() bool {
	g, a := n.gen, n.gen.attempt
	if a.Kind != step.Update {
		return false
	}
	written := g.computed
	if g.view.World() > 1 { // after the next update
		written = written.Add(max(n.health.stepTime, g.computed.Sub(g.started)))
	}
	return n.snapshots.policy.periodic(n.state, a.Step, a.Step+step.UpdateSteps(n.task, a.Step), written)
}

// trySave starts to write the state if that is due and the state is sound.
func (n *Node) trySave() {
	if !n.snapshots.due || n.snapshots.writing || n.proof.sound != n.state.Transition {
		return
	}
	n.keep()
	if n.snapshots.large() {
		n.verify(n.state, n.proof.sums)
	}
	if n.over {
		return
	}
	n.snapshots.due = false
	n.save(cmp.Or(n.snapshots.spare, n.state))
}

// save starts to write source, which is the state or a copy of it.
func (n *Node) save(source *step.State) {
	k := &n.snapshots
	k.writing, k.source, k.written = true, source, source.Transition
	n.emit(Save{step.Snapshot(n.task, source)})
}

// keep records the sound state for a rollback. It copies a small state, unless the copy is being written.
func (n *Node) keep() {
	k := &n.snapshots
	if k.writing && !k.large() || k.version == n.state.Transition && k.sums == n.proof.sums {
		return
	}
	k.version, k.sums = n.state.Transition, n.proof.sums
	if !k.large() {
		n.timeAudit(func() {
			n.copyState(k.spare)
			n.verify(k.spare, n.proof.sums)
		})
	}
}

// verify ends the node unless s, the state or a copy of it, still has some earlier checksums.
func (n *Node) verify(s *step.State, sums step.Checksums) {
	if step.ChecksumsOf(s, n.parallel) != sums {
		n.snapshots.version = noVersion
		n.expelSelf(fmt.Sprintf("the state of %s differs from its latest checksum", n.views.Self().ID))
	} else if err := step.CheckAllRows(s, n.parallel); err != nil {
		n.snapshots.version = noVersion
		n.expelForRow(err)
	}
}

// expelForRow ends the node because a row of a sparse table is corrupt, as err describes.
func (n *Node) expelForRow(err error) {
	n.expelSelf(fmt.Sprintf("the state of %s differs from its checksums (%v)", n.views.Self().ID, err))
}

// expelSelf ends the node because it has found its own state corrupt.
func (n *Node) expelSelf(finding string) {
	evidence := fmt.Sprintf("%s, at version %d: it has faulty memory", finding, n.state.Transition)
	n.exit(Exit{Err: &ExpelledError{Node: n.views.Self().ID, Evidence: evidence}})
}

// restoreSound replaces the state by the last sound one that this node has, and reports whether it has one.
func (n *Node) restoreSound() bool {
	switch k := &n.snapshots; {
	case k.version == noVersion:
		return false
	case k.large():
		isCurrent := k.version == n.state.Transition // as on standby, where the node may have no checkpoint
		return isCurrent && step.IsIntact(n.state, k.sums, n.parallel) || n.reloadSound()
	case !step.IsIntact(k.spare, k.sums, n.parallel):
		return false
	}
	step.CopyState(n.state, n.snapshots.spare, n.parallel)
	return true
}

// UnsavedError reports that a node has exited although its last checkpoint could not be written.
type UnsavedError struct {
	Version uint64 // of that checkpoint
	Err     error
	Cause   error // of the exit itself; nil if the node has finished, left or stopped

	Elsewhere bool // another node has saved that state, continues from it, or is responsible for keeping it
}

func (e *UnsavedError) Error() string { return e.Err.Error() }
func (e *UnsavedError) Unwrap() error { return e.Err }

// Saved reports that a snapshot was written, or why not.
func (n *Node) Saved(now time.Time, took time.Duration, err error) {
	world, audit := 1, time.Duration(0)
	if n.gen != nil && n.gen.view.World() > 1 { // a spot check can take much of a step
		world, audit = n.gen.view.World(), n.proof.auditTook
	}
	n.snapshots.writing = false
	n.snapshots.policy.saved(now, world, audit, took)
	if n.over {
		return
	}
	n.snapshots.err = nil
	if err != nil {
		n.snapshots.written = noVersion
	} else {
		n.snapshots.savedStep = n.snapshots.source.Step
	}
	if last := n.exiting != nil || n.snapshots.source.Next == step.Done; last && err != nil {
		n.snapshots.err = &UnsavedError{Version: n.snapshots.source.Transition, Err: err}
	}
	n.snapshots.source = nil
	n.trySave()
	n.resumeCommit(now)
	n.drain(now)
}

// Saving reports whether a checkpoint is being written, or about to be.
func (n *Node) Saving() bool { return n.snapshots.writing || n.snapshots.due }
