package replica

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
)

// handover lets the last member leave while standby nodes have an older state. It calls one of them, announces its exit once their view has
// started, and leaves after the first step of that view, by which time the other node has copied the state.
type handover struct {
	until    time.Time // deadline for leaving; zero without a handover
	nextCall time.Time
}

const (
	handoverLimit = 20 * time.Second // leaves time for a checkpoint within the usual 30 s between SIGTERM and SIGKILL
	callAgain     = time.Second
)

// Leave starts an orderly exit: after the running step, and with a checkpoint.
func (n *Node) Leave(now time.Time) {
	if n.leaving || n.over || !n.handover.until.IsZero() {
		return
	}
	if n.isLastMember() && len(n.views.Standbys()) > 0 {
		n.handover.until = now.Add(handoverLimit)
	} else {
		n.announceLeave(now)
	}
	n.drain(now)
}

func (n *Node) announceLeave(now time.Time) {
	n.leaving = true
	n.views.Leave(now)
}

// isLastMember reports whether this node trains, and all other members leave.
func (n *Node) isLastMember() bool {
	g, self := n.gen, n.views.Fact()
	if g == nil {
		g = n.previous
	}
	if g == nil || n.ended != nil || self.Entry == 0 || self.Standby {
		return false
	}
	return !slices.ContainsFunc(g.view.Members, func(m view.Member) bool { return m.Node() != self.Node() && !n.views.Leaves(m.Node()) })
}

// handOver advances a handover.
func (n *Node) handOver(now time.Time) {
	h, g := &n.handover, n.gen
	if h.until.IsZero() || n.over {
		return
	}
	late := !now.Before(h.until)
	if n.leaving {
		if late && g != nil && g.view.World() > 1 && n.state.Transition == g.start.Transition {
			n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: "it is leaving and cannot wait any longer for the first step"})
		}
		return
	}
	switch standbys := n.views.Standbys(); {
	case late, !n.isLastMember(), len(standbys) == 0 && !n.views.Joining():
		n.announceLeave(now)
	case !n.views.Joining() && !now.Before(h.nextCall):
		h.nextCall = now.Add(callAgain)
		n.views.CallAtOnce(standbys[0], "the last training node is about to leave")
	}
}
