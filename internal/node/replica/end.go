package replica

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// ended is the state of a node after the end of the run. The node has the confirmed final state and is in no view. It saves the state,
// serves it to nodes that are missing it, and exits when no other node needs it.
//
//	the members confirm the state ──┐
//	its own checkpoint has it ──────┼─► end ─► Save ─► others copy it ─► Exit
//	copied from a node that ended ──┘
type ended struct {
	began   time.Time
	asked   time.Time     // when another node last asked for the state; first, when the run ended
	item    *catchup.Item // the state, for these nodes; nil before they ask
	checked time.Time     // when item was last verified
}

// How long a node waits for others that are missing the final state, unless HostConfig.Stay is set.
const (
	searchAtEnd  = time.Second      // until gossip has found other nodes, if this one has never been in a view
	awaitAsking  = 5 * time.Second  // from one request to the next
	serveAtLeast = 10 * time.Second // for all of them: see serveLimit
	serveAtMost  = 10 * time.Minute
)

// usualCopy returns the time of a copy of the state over a slow local network. The limits at the end of a run add it,
// so that they exclude slow links, and not large states.
func (n *Node) usualCopy() time.Duration {
	const bytesPerSecond = 10e6
	return time.Duration(float64(n.task.StateBytes()) / bytesPerSecond * float64(time.Second))
}

// checkFinal is how long a node serves its final state before it verifies the checksum again. A node that received a flipped bit rejects
// its copy and soon asks again.
const checkFinal = time.Second

// end is called once, when the node has the confirmed final state.
func (n *Node) end(now time.Time) {
	n.ended, n.learning.kept = &ended{began: now, asked: now}, nil
	n.views.End(now, n.stateVersion())
	n.exitOnceSaved(Exit{Finished: true, Reason: "finished"})
	n.drain(now)
}

// endWith is end for a final state that was not confirmed in a view of this node. sums are its expected checksums.
func (n *Node) endWith(now time.Time, sums step.Checksums) {
	n.proof.trust(n.state.Transition, sums)
	// If the state comes from this node's disk, the process that wrote it may have died before the file name was durable, so it is saved
	// again.
	n.snapshots.due = n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Finished: true})
	n.end(now)
}

// Ended reports whether the node has the final state, and at most waits for others to copy it.
func (n *Node) Ended() bool { return n.ended != nil }

// isNeeded reports whether a finished node waits for others that are missing the final state.
func (n *Node) isNeeded(now time.Time) bool {
	e := n.ended
	switch {
	case e == nil, n.leaving, n.snapshots.err != nil:
		return false
	case n.stays:
		return true
	case n.views.Searching():
		return now.Sub(e.began) < searchAtEnd
	}
	return n.views.OthersLack() && now.Sub(e.asked) < awaitAsking && now.Sub(e.began) < n.serveLimit()
}

// serveLimit returns how long a finished node waits for others. Nodes that have not joined the run may only add a small
// share to the time that this one has trained.
func (n *Node) serveLimit() time.Duration {
	trained := n.phases.Update + n.phases.Compute + n.phases.Reduce
	if trained == 0 || n.views.Standbys() != nil {
		return serveAtMost + time.Duration(len(n.views.Standbys()))*n.usualCopy()
	}
	return min(max(serveAtLeast+n.usualCopy(), trained/runShare), serveAtMost)
}

// serveFinal answers a node that copies the final state.
func (n *Node) serveFinal(now time.Time, r wire.FollowRequest, p wire.Piece) (wire.Piece, error) {
	n.ended.asked = now
	p.First = n.state.Transition // it serves no log entries; 0 would mean that the requested ones have no gradient
	if !r.State || !r.Begin && r.Transition != n.state.Transition {
		return p, errNotYet // it learns from a member of the last view; gossip will report that the run is finished
	}
	if n.ended.item == nil || r.Lo == r.Hi || now.Sub(n.ended.checked) >= checkFinal {
		n.ended.checked = now
		if n.ended.item = n.finalItem(); n.ended.item == nil {
			self := n.views.Self().ID
			n.exit(Exit{Err: &ExpelledError{Node: self, Evidence: fmt.Sprintf("the state of %s differs from the checksum taken at the end of the run: it has faulty memory", self)}})
			return p, ErrGone
		}
	}
	p.Transition = n.state.Transition
	return p, readItem(n.ended.item, &p, r)
}

// finalItem returns the final state for other nodes. A node can stay up for weeks, long enough for a bit flip, so it returns whichever of
// its two copies still matches the checksum, or nil.
func (n *Node) finalItem() *catchup.Item {
	for _, s := range []*step.State{n.state, n.snapshots.spare} {
		if s != nil && s.Transition == n.state.Transition && step.IsIntact(s, n.proof.sums, n.parallel) {
			return stateItem(s, n.proof.sums)
		}
	}
	return nil
}
