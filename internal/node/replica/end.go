package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// ended is the time of a node after the end of the run. It has the final state, which is confirmed, and is in no view any more.
// It writes the state, gives it to nodes that lack it, and exits when no other node needs it.
//
//	the members confirm the state ──┐
//	its own checkpoint has it ──────┼─► end ─► Save ─► others copy it ─► Exit
//	copied from a node that ended ──┘
type ended struct {
	began   time.Time
	asked   time.Time     // when another node last asked for the state; first, when the run ended
	item    *catchup.Item // the state, for these nodes; nil before they ask
	checked time.Time     // when item was last right
}

// How long a node waits at its end for others that lack the final state, unless it stays in any case.
const (
	searchAtEnd = time.Second      // until gossip has found other nodes, if this one has never been in a view
	awaitAsking = 5 * time.Second  // from one request to the next
	serveAtMost = 10 * time.Minute // for all of them
)

// checkFinal is how long a node gives its final state away before it compares the checksum again. A node that got a part with a
// flipped bit finds the copy wrong, and soon asks again.
const checkFinal = time.Second

// end is called once, when the node has the final state and knows that it is right.
func (n *Node) end(now time.Time) {
	n.ended = &ended{began: now, asked: now}
	n.views.End(now, n.stateVersion())
	n.exitOnceSaved(Exit{Finished: true, Reason: "finished"})
	n.drain(now)
}

// endWith is end for a final state that was not confirmed in a view of this node. sums are those of the right state.
func (n *Node) endWith(now time.Time, sums step.Checksums) {
	n.proof.compared, n.proof.sound, n.proof.proved, n.proof.sums = n.state.Transition, n.state.Transition, n.state.Transition, sums
	// If the state comes from this node's disk, the process that wrote it may have died before the file name was durable. Saving
	// it again makes sure.
	n.snapshots.due = n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Finished: true})
	n.end(now)
}

// Ended reports whether the node has the final state, and may only wait for others that lack it.
func (n *Node) Ended() bool { return n.ended != nil }

// exitOnceSaved ends the node as soon as its state is on disk, if it should be there.
func (n *Node) exitOnceSaved(e Exit) {
	if n.leaving && n.state.Transition > 0 && n.state.Next != step.Done {
		n.snapshots.due = n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Stopping: true})
	}
	if n.proof.sound != n.state.Transition {
		n.snapshots.due = false // the state is not confirmed; an older one is on disk or on other nodes
	}
	n.exiting = &e
	n.trySave()
}

// tryExit ends the node if that is due and nothing is left to do.
func (n *Node) tryExit(now time.Time) {
	if n.exiting == nil || n.snapshots.writing || n.snapshots.due || n.isNeeded(now) {
		return
	}
	n.exiting.Err = errors.Join(n.exiting.Err, n.snapshots.err)
	n.exit(*n.exiting)
}

// isNeeded reports whether a node that has ended waits for others that lack the final state.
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
	return n.views.OthersLack() && now.Sub(e.asked) < awaitAsking && now.Sub(e.began) < serveAtMost
}

// serveFinal answers a node that copies the final state.
func (n *Node) serveFinal(now time.Time, r rpc.FollowRequest, p rpc.Piece) (rpc.Piece, error) {
	n.ended.asked = now
	p.First = n.state.Transition // it gives no log entries; 0 would say that those asked for have no gradient
	if !r.State || !r.Begin && r.Transition != n.state.Transition {
		return p, errNotYet // it learns from a member of the last view; gossip will report that the run is finished
	}
	if n.ended.item == nil || r.Lo == r.Hi || now.Sub(n.ended.checked) >= checkFinal {
		n.ended.checked = now
		if n.ended.item = n.finalItem(); n.ended.item == nil {
			self := n.views.Self().ID
			n.exit(Exit{Err: &ExpelledError{Node: self, Evidence: fmt.Sprintf("the state of %s differs from its checksum of the end of the run: its memory is at fault", self)}})
			return p, ErrGone
		}
	}
	p.Transition = n.state.Transition
	return p, readItem(n.ended.item, &p, r)
}

// finalItem returns the final state for others. A node may stay for weeks, in which a bit of its memory can flip; so it looks which
// of its two copies is still right. It returns nil if none is.
func (n *Node) finalItem() *catchup.Item {
	for _, s := range []*step.State{n.state, n.snapshots.spare} {
		if s.Transition == n.state.Transition && step.ChecksumsOf(s, n.parallel) == n.proof.sums {
			return stateItem(s, n.proof.sums)
		}
	}
	return nil
}
