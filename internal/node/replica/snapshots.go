package replica

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// snapshots holds a copy of the last sound state. Checkpoints are written from it, and a rollback returns to it.
type snapshots struct {
	policy  checkpoint.Policy
	spare   *step.State    // the copy; it may not change while writing is set
	version uint64         // of the copy; noVersion if there is none
	sums    step.Checksums // of the copy
	writing bool           // a Save is not answered yet
	due     bool           // the next sound state must be written
	err     error          // why the last state of the run is not on disk
}

func (k *snapshots) isDue(m checkpoint.Moment) bool { return k.policy.Due(m) != "" }

// planSave decides after a state change whether a checkpoint is due. It is written once the state is sound.
func (n *Node) planSave() {
	final := n.state.Next == step.Done
	due := n.dueAfter(n.gen.attempt) || n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Finished: final})
	// If the last checkpoint is still being written, this one is skipped.
	if due && (final || n.snapshots.policy.Writes(n.gen.rank) && !n.snapshots.writing) {
		n.snapshots.due = true
	}
}

// willSave reports whether the next state must be compared, because this node will write it or give it to learners.
func (n *Node) willSave() bool {
	k := &n.snapshots
	return k.due || n.donor.recent.wanted || n.donor.serving != nil && n.donor.serving.copyWanted || k.policy.Writes(n.gen.rank) && n.dueAfter(n.gen.attempt)
}

// dueAfter reports whether an update is followed by a checkpoint, because one is due after any of its steps.
func (n *Node) dueAfter(a *step.Attempt) bool {
	if a.Kind != step.Update {
		return false
	}
	end := a.Step + step.UpdateSteps(n.task, a.Step)
	for at := a.Step + 1; at <= end; at++ {
		if n.snapshots.isDue(checkpoint.Moment{Step: at, Update: true}) {
			return true
		}
	}
	return false
}

// trySave starts to write the state if that is due and the state is sound.
func (n *Node) trySave() {
	if !n.snapshots.due || n.snapshots.writing || n.proof.sound != n.state.Transition {
		return
	}
	if n.keep(); n.over {
		return
	}
	n.snapshots.due, n.snapshots.writing = false, true
	n.emit(Save{step.Snapshot(n.task, n.snapshots.spare)})
}

// keep copies the sound state, unless the copy is being written. Training waits for this copy, never for the disk.
func (n *Node) keep() {
	if n.snapshots.writing || n.snapshots.version == n.state.Transition && n.snapshots.sums == n.proof.sums {
		return
	}
	same := false
	n.timeAudit(func() {
		n.copyState(n.snapshots.spare)
		same = n.proof.sums == step.ChecksumsOf(n.snapshots.spare, n.parallel)
	})
	n.snapshots.version, n.snapshots.sums = n.state.Transition, n.proof.sums
	if !same {
		n.snapshots.version = noVersion
		self := n.views.Self().ID
		n.exit(Exit{Err: &ExpelledError{Node: self, Evidence: fmt.Sprintf("the state of %s differs from its latest checksum, at version %d: it has faulty memory", self, n.state.Transition)}})
	}
}

// Saved reports that a snapshot was written, or why not.
func (n *Node) Saved(now time.Time, err error) {
	n.snapshots.writing = false
	if n.over {
		return
	}
	if n.snapshots.err = nil; n.exiting != nil || n.snapshots.spare.Next == step.Done {
		n.snapshots.err = err
	}
	n.trySave()
	n.drain(now)
}

// Saving reports whether a checkpoint is being written, or about to be.
func (n *Node) Saving() bool { return n.snapshots.writing || n.snapshots.due }
