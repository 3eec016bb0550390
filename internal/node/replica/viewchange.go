package replica

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// viewNews says what has changed since the previous view.
type viewNews struct {
	kind        report.EventKind
	about, what string    // both empty for the first view of a node
	paused      time.Time // when the previous view ended
}

// describeView compares the new view with the previous view.
func (n *Node) describeView() {
	g, old := n.gen, n.previous
	n.previous, g.news = nil, &viewNews{kind: report.EventView}
	if old == nil || old.withdrew {
		return
	}
	old.learnFailures(g.view, n.views.Failure)
	c := old.membersTo(g.view, n.views.StandsBy, n.views.Leaves)
	withdrew := func(f *view.Fact) bool { return f.Following && f.Generation >= old.view.Generation }
	if !old.reduced {
		c.separateWithdrawn(n.views.PeersThat(withdrew))
	}
	if c.resting != nil {
		g.meter.before, g.meter.rested = old.meter.recentPrice(), c.resting
	}
	n.changes = memberChanges{n.changes.lost + uint64(len(c.lost)), n.changes.left + uint64(len(c.left)), n.changes.joined + uint64(len(c.joined))}
	g.news.kind, g.news.about, g.news.what = old.changeTo(g.view, c)
	g.news.paused = old.ended
}

// reportView reports the new view and how long training was paused, once this node and all new members have the state.
func (n *Node) reportView(now time.Time) {
	g := n.gen
	if g == nil || g.news == nil || n.state.Transition != g.start.Transition || g.news.kind == report.EventJoined && n.copiers() != nil {
		return
	}
	news := g.news
	g.news = nil
	nodes, goOn, start := fmt.Sprintf("%d nodes (%s)", g.view.World(), strings.Join(g.view.IDs(), ", ")), "continue", "start"
	if g.view.World() == 1 {
		nodes, goOn, start = "1 node ("+g.view.Members[0].ID+")", "continues", "starts"
	}
	if news.what == "" {
		n.report(now, news.kind, "", fmt.Sprintf("generation %d: %s %s with step %d", g.view.Generation, nodes, start, n.state.Step), 0)
		return
	}
	took := now.Sub(news.paused)
	n.report(now, news.kind, news.about, fmt.Sprintf("%s; %s %s with step %d after %d ms", news.what, nodes, goOn, n.state.Step, took.Milliseconds()), took)
}

// reportShortView reports a view that has ended before reportView could report it.
func (n *Node) reportShortView(now time.Time) {
	news := n.gen.news
	if news == nil {
		return
	}
	text := fmt.Sprintf("generation %d ended before all its nodes had copied the state", n.gen.view.Generation)
	if news.what == "" || news.kind == report.EventJoined {
		n.report(now, report.EventView, "", text, 0)
	} else {
		n.report(now, news.kind, news.about, news.what+"; "+text, 0)
	}
}

// memberChanges counts nodes that were lost, left or joined, from one view of this node to the next.
type memberChanges struct{ lost, left, joined uint64 }

// memberChange is the difference between two views.
type memberChange struct{ lost, left, resting, withdrawn, joined []view.Node }

// separateWithdrawn moves the nodes that have become learners again from the lost to the withdrawn ones.
func (c *memberChange) separateWithdrawn(learners []view.Fact) {
	for _, f := range learners {
		if i := slices.Index(c.lost, f.Node()); i >= 0 {
			c.lost, c.withdrawn = slices.Delete(c.lost, i, i+1), append(c.withdrawn, f.Node())
		}
	}
}

// failedMember returns the member that the cause of a closing group blames, unless that was leaving anyway. A failed
// member may announce its exit afterwards, while it saves its state.
func (n *Node) failedMember(c view.Cause) view.Node {
	if c.Blame != c.By && n.views.Leaves(c.Blame) {
		return view.Node{}
	}
	return c.Blame
}

// learnFailures records the errors that members which are not in the next view have announced with their exits. Such an
// announcement can overtake the member's closing note, or the note can be lost.
func (g *generation) learnFailures(next *view.View, failure func(view.Node) string) {
	for _, m := range g.view.Members {
		if failure(m.Node()) != "" && next.Rank(m.Node()) < 0 {
			g.aborted = append(g.aborted, m.Node())
		}
	}
	if g.aborted == nil || slices.Contains(g.aborted, g.cause.By) { // the note has arrived, with the whole message
		return
	}
	first := g.aborted[0]
	if g.cause.Reason == "" {
		g.cause.Reason = failure(first)
	} else {
		g.cause.Reason += fmt.Sprintf("; %s has failed: %s", first.ID, failure(first))
	}
}

// membersTo returns the difference between this view and the next.
func (g *generation) membersTo(next *view.View, standsBy, leaves func(view.Node) bool) (c memberChange) {
	for _, m := range g.view.Members {
		switch {
		case next.Rank(m.Node()) >= 0:
		case standsBy(m.Node()):
			c.resting = append(c.resting, m.Node())
		case m.Node() == g.failed, slices.Contains(g.aborted, m.Node()):
			c.lost = append(c.lost, m.Node())
		case leaves(m.Node()), slices.Contains(g.leaving, m.Node()): // it may have abandoned a step, or been asked to leave since
			c.left = append(c.left, m.Node())
		default:
			c.lost = append(c.lost, m.Node())
		}
	}
	for _, m := range next.Members {
		if g.view.Rank(m.Node()) < 0 {
			c.joined = append(c.joined, m.Node())
		}
	}
	return c
}

// changeTo returns the kind, the affected nodes and the text of the event for the change from this view to the next.
func (g *generation) changeTo(next *view.View, change memberChange) (kind report.EventKind, about, what string) {
	if g.faults != nil {
		var names []string
		for _, f := range g.faults {
			names = append(names, g.view.Members[f.Rank].ID)
		}
		about = strings.Join(names, ", ")
		return report.EventLost, about, fmt.Sprintf("%s expelled at step %d", about, g.lastStep)
	}
	if about, named := namesOf(g.view, change.lost); about != "" {
		return report.EventLost, about, fmt.Sprintf("%s lost at step %d: %s", named, g.lastStep, cmp.Or(g.cause.Reason, "no answer"))
	}
	if about, named := namesOf(g.view, change.left); about != "" {
		return report.EventLeft, about, fmt.Sprintf("%s left at step %d", named, g.lastStep)
	}
	if about, named := namesOf(g.view, change.withdrawn); about != "" {
		why := cmp.Or(g.cause.Reason, "its link is too slow")
		return report.EventView, about, fmt.Sprintf("%s left out at step %d: %s", named, g.lastStep, why)
	}
	if about, named := namesOf(g.view, change.resting); about != "" {
		return report.EventView, about, fmt.Sprintf("%s on standby since step %d", named, g.lastStep)
	}
	if about, named := namesOf(next, change.joined); about != "" {
		return report.EventJoined, about, fmt.Sprintf("%s joined at step %d", named, g.lastStep)
	}
	switch c := g.cause; {
	case !c.Blame.IsZero():
		return report.EventLink, c.Blame.ID, fmt.Sprintf("the link between %s and %s broke at step %d: %s", c.By.ID, c.Blame.ID, g.lastStep, c.Reason)
	case c.Reason != "":
		return report.EventLink, "", fmt.Sprintf("the group broke at step %d: %s", g.lastStep, c.Reason)
	}
	return report.EventView, "", fmt.Sprintf("generation %d starts at step %d", next.Generation, g.lastStep)
}

// namesOf lists some members of v. named also marks the coordinator, for display.
func namesOf(v *view.View, nodes []view.Node) (names, named string) {
	var ids, marked []string
	for _, m := range nodes {
		ids, marked = append(ids, m.ID), append(marked, m.ID)
		if m == v.Proposer && v.World() > 1 {
			marked[len(marked)-1] += " (coordinator)"
		}
	}
	return strings.Join(ids, ", "), strings.Join(marked, ", ")
}
