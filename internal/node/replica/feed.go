package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// In a task with a feed, an attempt waits twice:
//
//	begin ─► the heads of its batches ─► begin: assign the work ─► the parts of this rank ─► Compute
//
// A member that waits is not computing, so it looks neither hung nor slow. If the view ends meanwhile, the next one
// asks again. A learner needs no batches, since a log entry has their labels.

// A Feeder delivers the feed. It follows the rules of a World. After cancel, done is optional.
type Feeder interface {
	// Batch passes a batch to done, once its head has arrived.
	Batch(number uint64, forecast batches.Forecast, done func(*batches.Batch, error)) (cancel func())
	// Parts calls done once some parts have arrived.
	Parts(parts []batches.Part, done func(error)) (cancel func())
	// Checkpoint calls done once the node's store has the writer's checkpoint, and that is later than a version.
	Checkpoint(after uint64, done func()) (cancel func())
}

// ErrBehindFeed makes a node restart, and so load a later checkpoint. The writer deletes the batches that its
// checkpoint covers, which a node may still need if it has been on standby, cut off or down.
var ErrBehindFeed = errors.New("the feed no longer has the next batch, so the node restarts from a later checkpoint")

// cannotRecompute returns the error that ends a run whose disputed steps cannot be computed again.
func cannotRecompute(why string) error {
	const text = "cannot recompute the steps of a node that may be faulty: %s. The checkpoints may be wrong, " +
		"and a resumed run would use them. Test the memory and the processors of both machines, and start a new run"
	return &step.FatalError{Err: fmt.Errorf(text, why)}
}

// checkDispute returns an error if a view ignores the rollback of a node on standby. That node exits if it lacks the
// batches to recompute, perhaps before the suspect has copied its state or has heard its error.
func (n *Node) checkDispute() error {
	if n.task.HasFeed() && n.gen.start.Recall.Generation < n.proof.disputed {
		return cannotRecompute("the node that has disputed them is gone")
	}
	return nil
}

// batchWait is an attempt that waits for the feed.
type batchWait struct {
	since    time.Time
	number   uint64      // of the batch
	share    shard.Range // that this rank computes once it has the parts
	isBehind bool        // the writer has deleted the batch
}

// usualFeedWait is the time within which a batch arrives if its writer keeps up. The view can then end in order.
const usualFeedWait = 500 * time.Millisecond

func (n *Node) awaitBatch(now time.Time) {
	g := n.gen
	share := g.pace.Assign(step.MostUnits(n.task), 0)[g.rank]
	g.unfed = &batchWait{since: now, number: step.NextBatch(n.state, g.attempt)}
	n.emit(Feed{g.name, g.unfed.number, step.Forecast(n.task, g.attempt, share)})
}

// awaitsParts asks for what the running attempt lacks for a share, and reports whether there is any such part.
func (n *Node) awaitsParts(now time.Time, share shard.Range) bool {
	g := n.gen
	parts := step.MissingParts(n.task, g.attempt, share)
	if parts != nil {
		g.unfed = &batchWait{since: now, number: parts[0].Batch.Number, share: share}
		n.emit(FeedParts{g.name, parts})
	}
	return parts != nil
}

// endWait returns the wait of a view that an answer of the Feeder ends. It returns nil if there is none, or if the
// answer is an error, which it handles.
func (n *Node) endWait(now time.Time, v view.Name, err error) *batchWait {
	g := n.gen
	if g == nil || g.name != v || g.unfed == nil || g.closing || n.over {
		return nil
	}
	w := g.unfed
	switch isDeleted := errors.Is(err, batches.ErrDeleted); {
	case isDeleted && n.proof.recomputes:
		err = cannotRecompute("the writer of the feed has deleted their batches")
	case isDeleted:
		w.isBehind = true
		n.emit(FeedCheckpoint{v, n.state.Transition})
		return nil
	}
	g.unfed = nil
	if err != nil {
		n.Abort(now, err)
		return nil
	}
	return w
}

// Fed receives a batch that the running attempt of a view waits for, or else a rehearsal.
func (n *Node) Fed(now time.Time, v view.Name, b *batches.Batch, err error) {
	if v == (view.Name{}) {
		n.rehearsalFed(now, b, err)
		return
	}
	g, w := n.gen, n.endWait(now, v, err)
	if w == nil {
		return
	}
	isFirst := w.number == n.state.Feed.Batches // its wait has begun with the commit
	if err := step.SetBatch(n.task, n.state, g.attempt, b); err != nil {
		n.Abort(now, err)
		return
	}
	waited := now.Sub(w.since)
	if isFirst {
		waited -= g.committing
	}
	if isWithinEpoch := n.state.Samples > 0; isWithinEpoch { // before an epoch, the writer may run its callbacks
		n.fed.Waited += max(0, waited).Seconds()
	}
	n.begin(now, g.attempt)
	n.drain(now)
}

// PartsFed is like Fed, for the parts of batches.
func (n *Node) PartsFed(now time.Time, v view.Name, err error) {
	if v == (view.Name{}) {
		n.rehearsalFed(now, nil, err)
		return
	}
	g, w := n.gen, n.endWait(now, v, err)
	if w == nil {
		return
	}
	g.partsWait = max(0, now.Sub(w.since))
	if len(g.attempt.SpotChecks) > 0 { // no forecast has their parts, so these make an audit longer
		n.proof.auditSpent += g.partsWait
	}
	n.compute(w.share)
	n.drain(now)
}

// FeedCheckpointed reports that the store has the checkpoint that a view waits for.
func (n *Node) FeedCheckpointed(now time.Time, v view.Name) { n.endWait(now, v, ErrBehindFeed) }

// learnFeedPace adds an update to FeedPace. It has taken as long as its last rank has waited for its parts.
func (n *Node) learnFeedPace(now time.Time, vd *step.Verdict) {
	g := n.gen
	took := g.tookWithoutWaits(now, vd)
	n.fed.Samples += vd.Count
	n.fed.Seconds += (took + g.committing).Seconds()
	copying := max(0, now.Sub(g.started)-took).Seconds()
	n.fed.Waited, n.fed.Copying = n.fed.Waited+copying, n.fed.Copying+copying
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
	w := n.gen.unfed
	if w.isBehind {
		return fmt.Sprintf("a later state, since the feed no longer has batch %d", w.number)
	}
	return fmt.Sprintf("batch %d from the program that writes the feed", w.number)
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
	if isAsked {
		n.proof.recomputes = false // the writer may delete the batches before this state
	}
	if isAsked && n.snapshots.policy.Writes(n.gen.rank) && n.isUnsaved() {
		n.snapshots.due = true
	}
}

// watchFeed saves the state during a long wait for a batch. The writer may be waiting for a checkpoint, so one that has
// failed is soon due again. A checkpoint that is due is written after a short wait if this view has checked all
// gradients, as in the pause after which a writer waits. Otherwise the next batch may still come for its audit.
func (n *Node) watchFeed(now time.Time) {
	k, waited := &n.snapshots, n.waitedForBatch(now)
	n.guardWaitingState(waited)
	hasFailed := !k.writing && k.written == noVersion
	if hasFailed && waited >= longDataWait && now.Sub(k.savedWaiting).Abs() >= longDataWait {
		k.due = true
	}
	if waited >= longDataWait || waited >= usualFeedWait && k.due && n.hasCheckedGradients() {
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
