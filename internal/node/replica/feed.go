package replica

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// In a task with a feed, an attempt begins only when its batch has arrived. A member that waits for it is not
// computing, so it looks neither hung nor slow. If the view ends meanwhile, the next one asks for the batch again.
// A learner needs no batches, since a log entry has the label of its batch.

// A Feeder passes a batch of the feed to done, once it has arrived. It follows the rules of a World. After cancel, done
// is optional.
type Feeder func(number uint64, done func(*batches.Batch, error)) (cancel func())

// batchWait is an attempt that waits for its batch.
type batchWait struct{ since time.Time }

// usualFeedWait is the time within which a batch arrives if its writer keeps up. The view can then end in order.
const usualFeedWait = 500 * time.Millisecond

func (n *Node) awaitBatch(now time.Time) {
	n.gen.unfed = &batchWait{now}
	n.emit(Feed{n.gen.name, step.NextBatch(n.state, n.gen.attempt)})
}

// Fed receives the batch that the running attempt of a view waits for.
func (n *Node) Fed(now time.Time, v view.Name, b *batches.Batch, err error) {
	g := n.gen
	if g == nil || g.name != v || g.unfed == nil || g.closing || n.over {
		return
	}
	since := g.unfed.since
	g.unfed = nil
	if err == nil {
		err = step.SetBatch(n.task, n.state, g.attempt, b)
	}
	if err != nil {
		n.Abort(now, err)
		return
	}
	if isWithinEpoch := n.state.Samples > 0; isWithinEpoch { // before an epoch, the writer may run its callbacks
		n.fed.Waited += max(0, now.Sub(since)-g.committing).Seconds()
	}
	n.begin(now, g.attempt)
	n.drain(now)
}

// abandonBatch ends the wait of a generation that has ended, if it has one.
func (n *Node) abandonBatch() {
	if g := n.gen; g.unfed != nil {
		g.unfed = nil
		n.emit(CancelFeed{})
	}
}

// waitedForBatch returns for how long the running attempt has waited for its batch, or 0.
func (n *Node) waitedForBatch(now time.Time) time.Duration {
	if g := n.gen; g != nil && g.unfed != nil {
		return now.Sub(g.unfed.since)
	}
	return 0
}

// waitingForBatch is Node.Waiting for an attempt that lacks its batch.
func (n *Node) waitingForBatch(now time.Time) string {
	if n.waitedForBatch(now) < usualFeedWait {
		return ""
	}
	return fmt.Sprintf("batch %d from the program that writes the feed", step.NextBatch(n.state, n.gen.attempt))
}

// onlyAwaitsBatch reports whether the node waits for a slow writer with a state that it may save, and so can leave.
func (n *Node) onlyAwaitsBatch(now time.Time) bool {
	if n.waitedForBatch(now) < usualFeedWait {
		return false
	}
	return n.gen.view.World() == 1 || n.stop != nil || n.proof.sound == n.state.Transition
}

// planFeedSave makes the checkpoint due that a batch has asked for, at the end of the pause that has audited its state.
// Unlike a periodic checkpoint, it is never skipped, since the writer cannot delete any batch before it.
func (n *Node) planFeedSave() {
	isAsked := n.gen.attempt.Kind == step.Pause && n.state.Feed.Saves
	if isAsked && n.snapshots.policy.Writes(n.gen.rank) && n.isUnsaved() {
		n.snapshots.due = true
	}
}

// watchFeed saves the state during a long wait for a batch. A checkpoint that is due is not delayed that long: its
// audit needs a batch, and the writer may be waiting for the checkpoint. So one that has failed is soon due again.
func (n *Node) watchFeed(now time.Time) {
	k, waited := &n.snapshots, n.waitedForBatch(now)
	hasFailed := !k.writing && k.written == noVersion
	if hasFailed && waited >= longDataWait && now.Sub(k.savedWaiting).Abs() >= longDataWait {
		k.due = true
	}
	if waited >= longDataWait || waited >= usualFeedWait && k.due {
		n.saveWhileWaiting(now)
	}
}

// FeedPace returns how the updates of this process have kept up with the feed. It is nil without fed training batches.
func (n *Node) FeedPace() *report.FeedPace {
	if !n.task.Feed.Training {
		return nil
	}
	return new(n.fed)
}
