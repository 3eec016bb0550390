package replica

import (
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// Base says whether a run validates its initial weights, and whether a node has the results.
//
// It matters only under numerics.UnrankedStart, where that validation is no state change. Every view that starts from the initial state
// then begins with that attempt, so the members need not agree on who has the results. A member that has the results computes nothing, and
// says so in its header.
type Base int

// The values of Base. If one node of a run has NoBase, all have.
const (
	NoBase Base = iota
	BaseMissing
	BaseKnown
)

// firstAttempt returns the attempt with which a view begins.
func (n *Node) firstAttempt() *step.Attempt {
	if n.base != NoBase && n.state.Transition == 0 && n.state.Next == step.Update {
		return step.BaseAttempt(n.task)
	}
	return step.NextAttempt(n.task, n.state)
}

// baseValidated reports the results of a successful attempt, and begins to train.
func (n *Node) baseValidated(now time.Time, vd *step.Verdict) {
	if !vd.BaseKnown {
		n.base = BaseKnown
		n.emit(BaseValidated{step.BaseResults(n.task, n.state, n.gen.attempt, vd)})
	}
	if len(vd.Leave) > 0 { // a node that joins waits for the first step, or the next view would validate again
		n.beginClosing(now, vd)
		return
	}
	n.begin(now, step.NextAttempt(n.task, n.state))
}
