package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// ExpelledError reports that a node was expelled for computing incorrect results. The other nodes continue without it. Its process may
// restart the node with a new incarnation: see Returns.
type ExpelledError struct {
	Node     string
	Evidence string
	Final    bool // the node may not rejoin
}

func (e *ExpelledError) Error() string {
	if e.Final {
		return fmt.Sprintf("%s was permanently expelled: %s; test the memory and the processor of this machine", e.Node, e.Evidence)
	}
	return fmt.Sprintf("%s was expelled: %s", e.Node, e.Evidence)
}

// Returns reports whether a node that stopped with err may restart, given the number of its earlier restarts.
func Returns(err error, before int) bool {
	e := (*ExpelledError)(nil)
	return errors.As(err, &e) && !e.Final && before < view.MaxReturns
}

// atFault reports whether a rank will be expelled.
func (g *generation) atFault(rank int) bool {
	return slices.ContainsFunc(g.faults, func(f step.Fault) bool { return f.Rank == rank })
}

// hasNewFaults reports whether a verdict names ranks that no earlier one of this generation did.
func (g *generation) hasNewFaults(vd *step.Verdict) bool {
	return slices.ContainsFunc(vd.Faults, func(f step.Fault) bool { return !g.atFault(f.Rank) })
}

// accuse ends the generation because a verdict names faulty ranks. All members learn of it in the closing all-reduce.
func (n *Node) accuse(now time.Time, vd *step.Verdict) {
	g := n.gen
	g.rollback = g.rollback || vd.Rollback
	for _, f := range vd.Faults {
		if !g.atFault(f.Rank) {
			g.faults = append(g.faults, f)
			n.report(now, report.EventFault, g.view.Members[f.Rank].ID, f.Evidence, 0)
		}
	}
	n.beginClosing(now, vd)
}

// expel removes the faulty members after their group has ended, and rolls back if a gradient was incorrect. It reports whether this node is
// one of them, and so has exited.
func (n *Node) expel(now time.Time, g *generation) (self bool) {
	for _, f := range g.faults {
		if f.Rank == g.rank {
			n.exit(Exit{Err: &ExpelledError{Node: n.views.Self().ID, Evidence: f.Evidence}})
			return true
		}
	}
	if g.rollback {
		n.rollBack(now, view.Rollback{Generation: g.view.Generation, At: n.state.Transition})
	}
	for _, f := range g.faults {
		member := g.view.Members[f.Rank].Node()
		g.leaving = append(g.leaving, member)
		n.views.Expel(now, member, f.Evidence)
	}
	return false
}

// rollBack returns to the last sound state. A node that doesn't have one returns to the start, and copies the state from
// another member in the next view.
func (n *Node) rollBack(now time.Time, r view.Rollback) {
	from := n.state.Step
	n.proof.recall(r)
	n.donor.recent = recentCopy{}
	if k := &n.snapshots; n.restoreSound() {
		k.due, n.donor.current, n.donor.serving = false, nil, nil
		n.proof.trust(k.version, k.sums)
		n.proof.auditStep = n.state.Step
		n.views.Finished(false)
	} else {
		n.replaceState(n.task.Start())
	}
	text := fmt.Sprintf("rolled back from step %d to step %d, the last state with verified gradients", from, n.state.Step)
	n.emit(Report{report.Event{Time: now, Kind: string(report.EventRollback), Generation: r.Generation, Step: n.state.Step, Text: text}})
}
