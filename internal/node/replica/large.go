package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// A node keeps no lasting copy of a large state (see step.LargeState). It spends time instead of memory:
//
//	              small state                                     large state
//	checkpoint    written from a copy, while training continues   written from the state, while the next commit waits
//	rollback      to that copy                                    to the newest checkpoint
//	join          a copy and log entries, in the background       the state itself, while the members wait
//	standby       periodic copies                                 likewise, if the node has memory to spare

// pausedCommit is a successful attempt that is not applied yet, because the state is being written.
type pausedCommit struct {
	since   time.Time
	verdict *step.Verdict
	reduced step.Reduced // valid until the next attempt
}

// stateIsBeingWritten reports whether a Save reads the state itself, which must not change meanwhile.
func (n *Node) stateIsBeingWritten() bool {
	return n.snapshots.writing && n.snapshots.source == n.state
}

// resumeCommit applies the paused attempt, if there is one and the state may change. If the group has ended meanwhile, the attempt is lost
// like any other that was interrupted.
func (n *Node) resumeCommit(now time.Time) {
	g := n.gen
	paused := g != nil && g.paused != nil && !g.closing
	if !paused || n.over || n.stateIsBeingWritten() {
		return
	}
	p, took := g.paused, now.Sub(g.paused.since)
	g.paused = nil
	n.copying += took
	n.report(now, report.EventCheckpointPause, "", fmt.Sprintf("training paused %.1f s for the checkpoint of step %d", took.Seconds(), n.state.Step), took)
	n.apply(now, p.verdict, p.reduced)
}

// stopWaitingForDisk leaves the state to a Save that makes no progress, and continues with a copy.
func (n *Node) stopWaitingForDisk(now time.Time) {
	if !n.stateIsBeingWritten() {
		return
	}
	n.continueWithCopy()
	n.resumeCommit(now)
	n.drain(now)
}

// continueWithCopy replaces the state by a copy, so that a writer can keep reading the original.
func (n *Node) continueWithCopy() {
	s := step.NewState(n.task)
	n.copyState(s)
	n.state, n.donor.current = s, nil
}

// reloadSound replaces a large state by the newest checkpoint up to the last sound version, and reports whether there is one.
func (n *Node) reloadSound() bool {
	k := &n.snapshots
	n.sums.Release() // makes room for the checkpoint
	snap := k.reload(k.version)
	if snap == nil {
		return false
	}
	if n.stateIsBeingWritten() {
		n.state = step.NewState(n.task)
	}
	if step.Overwrite(n.task, n.state, snap) != nil {
		return false
	}
	k.version, k.sums = n.state.Transition, step.ChecksumsOf(n.state, n.parallel)
	return true
}

// reload returns the newest valid checkpoint of the run up to a version, or nil. Like LoadState, and unlike all other I/O of a Host, it
// blocks: the node is between two views then, and can't join the next without a state.
func (h *Host) reload(store *checkpoint.Store, upTo uint64) *checkpoint.Snapshot {
	if store == nil {
		return nil
	}
	skipped := func(err error) {
		h.world.Report(report.Event{Time: h.world.Now(), Kind: string(report.EventCorrupt), Text: fmt.Sprintf("skipped a checkpoint in a rollback: %v", err)})
	}
	versions, err := store.Versions(h.task.Trajectory)
	if err != nil {
		skipped(err)
	}
	for _, v := range slices.Backward(versions) {
		if v > upTo {
			continue
		}
		snap, err := store.LoadVersion(h.task.Trajectory, v)
		if err == nil {
			return snap
		}
		skipped(err)
	}
	return nil
}
