package replica

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// With HostConfig.OfferEpoch, no member changes the state at the end of an epoch before a reader has it. The attempt
// that follows the epoch audits that state, unless it is the first of a view, and its commit waits. All members wait at
// the same point, and none is computing, so none looks hung or slow. If the view ends meanwhile, the attempt is lost,
// and the next view offers the state again.

// An EpochOfferer hands the state at the end of an epoch to a reader. It calls written when it no longer reads the
// snapshot, and later taken when the reader has it. It follows the rules of a World. After cancel, both are optional.
type EpochOfferer func(s *checkpoint.Snapshot, written, taken func()) (cancel func())

// epochOffer is a commit that waits for the reader.
type epochOffer struct {
	pausedCommit
	writtenAt time.Time // zero while the state is being written
}

// willOfferEpoch reports whether the running attempt leads to a state that is offered, and that others can audit.
func (n *Node) willOfferEpoch() bool {
	a := n.gen.attempt
	switch {
	case !n.offersEpochs, n.gen.view.World() == 1, n.task.HasFeed(): // a pause is always an audit
		return false
	case n.task.Validation != nil:
		return a.Kind == step.Evaluate && a.Step > 0
	}
	return step.EndsEpoch(n.task, a)
}

// offersEpoch reports whether the running attempt must offer the state before its commit. With a feed, the reader may
// write the next batch only once it has that state, so the pause between the two epochs offers it.
func (n *Node) offersEpoch() bool {
	if !n.offersEpochs || !step.IsAtEpochEnd(n.state) || step.HasOnlyEvaluated(n.task, n.state) {
		return false
	}
	return !n.task.HasFeed() || n.gen.attempt.Kind == step.Pause
}

// offerEpoch offers the state, and pauses the commit that would change it.
func (n *Node) offerEpoch(c pausedCommit) {
	n.gen.offer = &epochOffer{pausedCommit: c}
	n.emit(OfferEpoch{n.gen.name, step.EpochSnapshot(n.task, n.state)})
}

// offers reports whether this generation, which may be nil, is that of a view and has a pending offer.
func (g *generation) offers(v view.Name) bool { return g != nil && g.name == v && g.offer != nil }

// EpochWritten reports that the offer of a view no longer reads the state.
func (n *Node) EpochWritten(now time.Time, v view.Name) {
	if n.gen.offers(v) {
		n.gen.offer.writtenAt = now
		n.drain(now)
	}
}

// EpochTaken reports that the reader has the state that was offered in a view.
func (n *Node) EpochTaken(now time.Time, v view.Name) {
	g := n.gen
	if !g.offers(v) || g.closing || n.over {
		return
	}
	c := g.offer.pausedCommit
	g.offer = nil

	// The wait is no part of this attempt's time. The members resume at different times, which distorts the next one.
	waited := now.Sub(c.since)
	g.started, g.updated, g.computed = g.started.Add(waited), g.updated.Add(waited), g.computed.Add(waited)
	n.applyUnlessWriting(now, c.verdict, c.reduced)
	g.meter.warm = false
	n.drain(now)
}

// withdrawOffer ends the offer of a generation that has ended, if it has one.
func (n *Node) withdrawOffer() {
	g := n.gen
	if g.offer == nil {
		return
	}
	if mayChange := n.exiting == nil || g.rollback; mayChange && g.offer.writtenAt.IsZero() {
		n.continueWithCopy()
	}
	g.offer = nil
	n.emit(CancelOffer{})
}

// usualTake is the time within which an offer is taken if the reader keeps up. The view can then end in order.
const usualTake = 500 * time.Millisecond

// onlyAwaitsReader reports whether the node waits for a slow reader with a state that it may save, and so can leave.
func (n *Node) onlyAwaitsReader(now time.Time) bool {
	g := n.gen
	if g == nil || g.offer == nil || g.offer.writtenAt.IsZero() || now.Sub(g.offer.writtenAt) < usualTake {
		return false
	}
	return g.view.World() == 1 || n.proof.sound == n.state.Transition
}

// waiting is Node.Waiting during the offer of an epoch.
func (o *epochOffer) waiting(epoch int) string {
	if o.writtenAt.IsZero() {
		return fmt.Sprintf("the state of epoch %d to be written", epoch)
	}
	return fmt.Sprintf("a reader to take the state of epoch %d (checkpoint.epoch_states)", epoch)
}

func (h *Host) offerEpoch(e OfferEpoch) {
	written := func() { h.event(func(now time.Time) { h.node.EpochWritten(now, e.View) }) }
	taken := func() { h.event(func(now time.Time) { h.node.EpochTaken(now, e.View) }) }
	h.cancelOffer = h.offer(e.Snapshot, written, taken)
}
