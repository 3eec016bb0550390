package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// handover delays the exit of the only node that has the current state or all data, while other nodes copy them. If all
// other nodes are on standby, it activates one of them.
type handover struct {
	began    time.Time // zero without a handover
	nextCall time.Time
}

const (
	handoverLimit = 20 * time.Second // leaves time for a checkpoint within the usual 30 s between SIGTERM and SIGKILL
	callAgain     = time.Second
)

// successors returns the nodes that still need something that only this node has, and a description of what they need.
func (n *Node) successors() (nodes []view.Fact, what string) {
	all := n.holdings()
	self, others := all[0], all[1:]
	if n.ended != nil || n.stop != nil || n.state.Transition == 0 || !self.State {
		return nil, ""
	}
	mayCopy := func(h holding) bool { return h.fact.Data == view.CopyingData }
	what = "the data"
	if !slices.ContainsFunc(others, func(h holding) bool { return h.State }) {
		mayCopy = func(h holding) bool {
			return h.Base && !n.views.Unreachable(h.fact.Node()) || h.fact.Data == view.CopyingData
		}
		what = fmt.Sprintf("the state of step %d", n.state.Step)
	} else if !self.Data || slices.ContainsFunc(others, func(h holding) bool { return h.Data }) {
		return nil, ""
	}
	for _, h := range others {
		if mayCopy(h) {
			nodes = append(nodes, h.fact)
		}
	}
	return nodes, what
}

// beginHandover starts a handover if any node depends on this node, and reports whether it has started.
func (n *Node) beginHandover(now time.Time) bool {
	if nodes, _ := n.successors(); nodes == nil {
		return false
	}
	n.handover.began = now
	if g := n.gen; g != nil && g.isSaveable() && len(n.copiers()) == g.view.World()-1 && n.state.Next != step.Done {
		n.planLastSave() // the operating system may kill the process before the handover ends
		n.trySave()
	}
	return true
}

// isSaveable reports whether the view runs, and no gradient is under suspicion.
func (g *generation) isSaveable() bool { return !g.closing && g.faults == nil && !g.rollback }

// handOver advances a handover.
func (n *Node) handOver(now time.Time) {
	h, g := &n.handover, n.gen
	if h.began.IsZero() || n.leaving || n.over {
		return
	}
	inLastStep := g != nil && g.stop && !g.closing && g.paused == nil && n.isLastMember()
	successors, _ := n.successors()
	onlyStandbys := !slices.ContainsFunc(successors, func(f view.Fact) bool { return !f.Standby && f.Trajectory == n.task.Trajectory })
	switch standbys, waited := n.views.Standbys(), now.Sub(h.began); {
	case waited >= handoverLimit, successors == nil:
		n.announceLeave(now)
	case waited >= leaveWait && inLastStep: // the next view waits for this step
		n.abandonStep(now)
		n.trySave()
	case onlyStandbys && len(standbys) > 0 && !now.Before(h.nextCall):
		h.nextCall = now.Add(callAgain)
		ready := slices.IndexFunc(standbys, func(f view.Fact) bool { return f.Reserve.Ready }) // a busy node is not
		n.views.CallAtOnce(standbys[max(ready, 0)], "the last training node is about to leave")
	}
}

// reportSuccessors warns that this node leaves although others are still missing something that only it has.
func (n *Node) reportSuccessors(now time.Time) {
	if nodes, what := n.successors(); nodes != nil {
		text := fmt.Sprintf("could not hand %s over to %s in time; to continue the run without a loss, start this node again", what, idsOf(nodes))
		n.report(now, report.EventNeeded, n.views.Self().ID, text, 0)
	}
}
