package replica

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// A holding says which parts of a run a live node has: data, base and state. The status, the log, the readiness check
// and the handover all follow from holdings.
type holding struct {
	report.Holding
	fact    view.Fact
	version uint64 // it is known to have at least this state version
}

// machine returns the host of the node's address. Nodes on the same host are turned off together.
func (h *holding) machine() string { return hostOf(h.fact.Addr) }

func hostOf(addr string) string { return addr[:max(strings.LastIndexByte(addr, ':'), 0)] }

// holdings returns the holding of this node, followed by the holdings of the other nodes that are not leaving. Each
// says whether the node's machine may be turned off.
func (n *Node) holdings() []holding {
	facts := n.views.PeersThat(func(f *view.Fact) bool { return f.Trajectory == n.task.Trajectory && !f.Leaving })
	g, own := cmp.Or(n.gen, n.previous), n.state.Transition
	all := make([]holding, 0, 1+len(facts)+len(n.starting))
	self := n.views.Fact()
	self.Transition = own
	newest := own
	for _, f := range slices.Concat([]view.Fact{self}, facts) {
		h := holding{Holding: report.Holding{Node: f.ID, Data: f.Data.Complete(), Base: true}, fact: f, version: f.Transition}
		h.State = f.Entry != 0 || f.Finished                        // a node that is neither a member nor finished falls behind
		if g != nil && g.hasState(f) && own >= g.start.Transition { // a member commits each step at about the same time as this node
			h.State, h.version, h.fact.Transition = true, max(h.version, g.confirmed), own
		}
		h.State = h.State && !f.Standby
		newest = max(newest, h.fact.Transition)
		all = append(all, h)
	}
	for i := range all {
		all[i].State = all[i].State && all[i].fact.Transition == newest
	}
	for _, f := range n.startingNodes() {
		all = append(all, holding{Holding: report.Holding{Node: f.ID}, fact: f})
	}
	n.judgeMachines(all, n.task.HeldUnits())
	return all
}

// startingNodes returns the nodes that have no model yet, by name.
func (n *Node) startingNodes() []view.Fact {
	return slices.SortedFunc(maps.Values(n.starting), func(a, b view.Fact) int { return cmp.Compare(a.Node().String(), b.Node().String()) })
}

// tally counts the nodes that have each part of a run.
type tally struct {
	data, base, state, standby int
	room                       int64 // microbatches that they can hold
}

func (t tally) plus(h holding) tally {
	count := func(is bool) int {
		if is {
			return 1
		}
		return 0
	}
	return tally{
		t.data + count(h.Data), t.base + count(h.Base), t.state + count(h.State), t.standby + count(h.fact.Standby),
		t.room + int64(cmp.Or(h.fact.Room, math.MaxUint32)),
	}
}

// judgeMachines sets MayTurnOff and Reason.
func (n *Node) judgeMachines(all []holding, heldUnits int) {
	total, byMachine := tally{}, map[string]tally{}
	for _, h := range all {
		total, byMachine[h.machine()] = total.plus(h), byMachine[h.machine()].plus(h)
	}
	for i := range all {
		h, here := &all[i], byMachine[all[i].machine()]
		switch {
		case len(all) > 1 && len(byMachine) == 1:
			h.Reason = "all nodes run on this machine"
		case total.state == here.state && total.standby > here.standby:
			h.Reason = "the other machines have only an older state, on standby"
		case total.state == here.state:
			h.Reason = "no other machine has the current state"
		case n.ended != nil: // a finished run needs neither data nor more nodes
		case total.data == here.data:
			h.Reason = "no other machine has all data"
		case total.base-here.base < n.minNodes:
			h.Reason = fmt.Sprintf("fewer than %d nodes (min_nodes) would remain", n.minNodes)
		case total.room-here.room < int64(heldUnits):
			h.Reason = "the other machines have too little memory for a batch"
		}
		h.MayTurnOff = h.Reason == ""
	}
}

// hasState reports whether a node is a member that is known to have had the state that the view starts from.
func (g *generation) hasState(f view.Fact) bool {
	rank := g.view.Rank(f.Node())
	return rank >= 0 && (g.reduced || slices.Contains(g.start.Donors, rank) || f.Transition >= g.start.Transition)
}

// copiers returns the other members of the current view that may still be copying the view's initial training state from a donor.
func (n *Node) copiers() []view.Fact {
	g := n.gen
	if g == nil || g.reduced || len(g.start.Donors) == g.view.World() {
		return nil
	}
	return n.views.PeersThat(func(f *view.Fact) bool { return g.view.Rank(f.Node()) >= 0 && !g.hasState(*f) })
}

// Holdings returns what each live node has. It returns nil on a node that neither trains nor has the final state, since
// such a node knows the others only from gossip, which may be out of date.
func (n *Node) Holdings() (all []report.Holding) {
	if n.gen == nil && n.ended == nil {
		return nil
	}
	for _, h := range n.holdings() {
		all = append(all, h.Holding)
	}
	slices.SortStableFunc(all, func(a, b report.Holding) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// IsReady reports whether the node has completed its copies, so that it could replace another node.
func (n *Node) IsReady() bool {
	self := n.views.Fact()
	self.Transition = n.state.Transition
	trains := n.gen != nil && n.gen.hasState(self)
	return n.ended != nil || (trains || n.standby.on) && self.Data != view.CopyingData
}

// safety tracks what the log has said about turning off this machine.
type safety struct {
	said      bool      // the log has said that it may be turned off
	unsure    bool      // it will be safe once the other members are known to have completed the last step
	checkedAt time.Time // when the holdings were last checked
	trueAt    time.Time // when it was last safe to turn off
}

const (
	checkSafetyEvery = 500 * time.Millisecond
	retractAfter     = 3 * time.Second // delay before the log retracts "safe"; outlasts a view change
)

// reportSafety logs when this machine may be turned off, and when the run depends on it again.
func (n *Node) reportSafety(now time.Time) {
	s := &n.safety
	s.checkedAt, s.unsure = now, false
	trains := n.gen != nil && !n.gen.closing // a group may close because the other holder has failed
	if n.ended != nil || n.leaving || n.standby.on || !n.handover.began.IsZero() || !trains && !s.said {
		return
	}
	all := n.holdings()
	self := all[0]
	if !self.MayTurnOff {
		if s.said && now.Sub(s.trueAt) >= retractAfter {
			s.said = false
			n.report(now, report.EventNeeded, self.Node, "the run depends on this machine again: "+self.Reason, 0)
		}
		return
	}
	s.trueAt = now
	if s.said {
		return
	}
	others := slices.DeleteFunc(all, func(h holding) bool { return h.machine() == self.machine() })
	state := slices.IndexFunc(others, func(h holding) bool { return h.State && h.version >= n.state.Transition })
	if state < 0 {
		s.unsure = true
		return
	}
	s.said = true
	text := others[state].Node + " has a copy of all data and of the state"
	if !others[state].Data {
		data := slices.IndexFunc(others, func(h holding) bool { return h.Data })
		text = others[data].Node + " has a copy of all data, and " + others[state].Node + " of the state"
	}
	n.report(now, report.EventSafe, others[state].Node, text+": the run continues if this machine is turned off", 0)
}
