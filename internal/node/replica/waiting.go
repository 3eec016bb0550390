package replica

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// Waiting returns what keeps the node from training or from exiting, or "".
// docs/design/reliability.md lists the waits that have no limit.
func (n *Node) Waiting(now time.Time) string {
	g := n.gen
	_, forView := n.views.Status(now)
	switch {
	case n.snapshots.writing && (n.exiting != nil || g != nil && g.paused != nil):
		return "a checkpoint to be written"
	case n.stop != nil:
		return n.stop.waiting()
	case !n.handover.began.IsZero() && !n.leaving:
		nodes, what := n.successors()
		return fmt.Sprintf("%s to copy %s before this node leaves, for at most %s", idsOf(nodes), what, handoverLimit)
	case n.standby.on && n.views.IsBusy():
		return "this computer to be idle, on standby"
	case n.standby.on:
		return "work, on standby"
	case g == nil && n.waitsOutside() != "":
		return n.waitsOutside()
	case g == nil && forView == "" && n.joinsAfterStep():
		return "the end of the running step, since nodes join between two steps"
	case g == nil:
		return forView
	case g.offer != nil:
		return g.offer.waiting(len(n.state.History))
	case g.unfed != nil:
		return n.waitingForBatch(now)
	case n.AwaitsShard():
		return g.dataWait.String()
	case g.computing || g.attempt == nil:
		return ""
	}
	if nodes := n.copiers(); nodes != nil {
		return idsOf(nodes) + " to copy the state"
	}
	for rank, m := range g.members {
		if m.doing != "" && m.pingedAt.After(g.started) {
			return g.view.Members[rank].ID + " (" + m.doing + ")"
		}
	}
	return ""
}

// joinsAfterStep reports whether a node outside the view only waits for the training members to finish their step.
func (n *Node) joinsAfterStep() bool {
	part, _ := n.Copied()
	return part == 0 && n.exiting == nil && n.ended == nil && n.views.Admitted() && n.possibleDonors() != nil
}

// idsOf lists the names of some nodes, or counts them if they are many.
func idsOf(nodes []view.Fact) string {
	if len(nodes) > 8 {
		return fmt.Sprintf("%s and %d other nodes", nodes[0].ID, len(nodes)-1)
	}
	var ids []string
	for _, f := range nodes {
		ids = append(ids, f.ID)
	}
	return strings.Join(ids, ", ")
}
