package replica

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// proof records which versions of the state were compared between the ranks, and whose gradients were checked.
//
// Every header has a checksum of one block of the state, in rotation. An audit compares the whole state and adds spot checks: each rank
// recomputes a microbatch of its neighbour. Audits happen before a checkpoint, at the end of a view, and periodically in between.
type proof struct {
	sent     step.Checksums // in the last header
	compared uint64         // version at which the whole state was last equal on all ranks; noVersion before
	sums     step.Checksums // of that version
	sound    uint64         // version at which gradients were last confirmed, too; noVersion before
	proved   uint64         // see view.StateVersion
	rollback view.Rollback  // the last one in the history of this state

	// recomputes is true from a rollback by a node on standby until the next checkpoint that the feed asks for. A later
	// checkpoint of the feed's writer then comes from the suspect.
	recomputes bool
	// disputed is the generation of such a rollback while this node has yet to copy the earlier state, and otherwise 0.
	disputed uint64

	auditStep  uint64        // step of the last audit, or at which this node began to train
	auditTook  time.Duration // moving average of an audit's time on the slowest rank
	auditSpent time.Duration // by this node on the running audit

	trainedAtAudit uint64 // Phases.Steps at the last audit that was timed
}

// noVersion is larger than any state version and any step.
const noVersion = ^uint64(0)

// trust records that a version with these checksums is sound, without an audit in a view of this node.
func (p *proof) trust(version uint64, sums step.Checksums) {
	p.compared, p.sound, p.proved, p.sums = version, version, version, sums
}

// isByStandby reports whether a node on standby has begun a rollback. It suspects all gradients after its own state.
func isByStandby(r view.Rollback) bool { return r.At == noVersion }

// recall records the last rollback of the state that the node trains from.
func (p *proof) recall(r view.Rollback) {
	if r != p.rollback {
		p.rollback, p.recomputes = r, isByStandby(r)
	}
}

// assumeSound lets the state be saved without an audit. Other nodes can't take it for confirmed: proved stays as it is.
func (n *Node) assumeSound() {
	if n.proof.compared != n.state.Transition {
		sums, ok := n.waitingSums()
		if !ok {
			sums = step.ChecksumsOf(n.state, n.parallel)
		}
		n.proof.compared, n.proof.sums = n.state.Transition, sums
	}
	n.proof.sound = n.state.Transition
}

// compareDone records that the headers of all ranks had equal checksums. If these covered the whole state and it is sound, it may be kept,
// saved and served to learners. A state with a flipped bit never gets that far.
func (n *Node) compareDone() {
	g := n.gen
	if !g.audits() || g.atFault(g.rank) || g.rollback {
		return
	}
	n.proof.compared, n.proof.sums = n.state.Transition, n.proof.sent
	if !n.hasCheckedGradients() {
		return
	}
	n.proof.sound, n.proof.auditStep = n.state.Transition, n.state.Step
	if g.view.World() > 1 || g.alone {
		n.proof.proved = n.state.Transition
	}
	n.keep()
	n.planPostponedSave()
	n.trySave()
	n.offerState()
}

// hasCheckedGradients reports whether spot checks have followed the last update, or the view has no other member.
func (n *Node) hasCheckedGradients() bool {
	return n.gen.view.World() == 1 || n.gen.spotCheckedAt == n.state.Step
}

// audits reports whether the headers of the running attempt compare the whole state.
func (g *generation) audits() bool {
	return g.audit || g.attempt.Kind != step.Update && g.attempt.Kind != step.Evaluate
}

// checkRows compares the rows of the sparse tables with their checksums: all rows in an audit, and otherwise those that
// this rank's share of the running attempt depends on.
func (n *Node) checkRows(share step.Contribution) (err error) {
	if !n.gen.audits() || len(n.task.Trained.SparseTables()) == 0 {
		return step.CheckRows(n.state, n.gen.attempt, share, n.parallel)
	}
	n.timeAudit(func() { err = step.CheckAllRows(n.state, n.parallel) })
	return err
}

// digest returns the digest that identifies the state in acknowledgements and starts of views.
func (n *Node) digest() [32]byte {
	if n.proof.compared == n.state.Transition {
		return step.FastDigest(n.state, n.proof.sums)
	}
	return step.FastDigest(n.state, step.ChecksumsOf(n.state, n.parallel))
}

// wantsSpotChecks reports whether ranks check gradients in an attempt: in an audit, unless the state has no new gradient,
// and after a result that is not finite, which may be the fault of one rank.
func (g *generation) wantsSpotChecks(a *step.Attempt) bool {
	if a.Dispute != nil {
		return true
	}
	if g.view.World() == 1 || g.spotCheckedAt == a.Step || g.faults != nil || g.fatal != nil {
		return false
	}
	return g.audits() || a.NonfiniteRetries > 0
}

// drawSpotChecks draws the microbatches whose gradients this rank reports: one of its own and one of the next rank's.
// For a rank without microbatches, one of all is drawn: it may have computed some since the last audit.
func (g *generation) drawSpotChecks(t *step.Task, a *step.Attempt) []int {
	if d := a.Dispute; d != nil {
		return []int{d.Microbatch}
	}
	shares := g.ranges
	switch {
	case a.Kind == step.Update:
	case t.Sharded():
		shares = g.shardedShares(t, step.Update, a.SpotCheckStep(), 0)
	default:
		_, shares = g.assign(t, a, step.UpdateUnits(t, a.SpotCheckStep()))
	}
	var checks []int
	for _, rank := range []int{g.rank, (g.rank + 1) % g.view.World()} {
		checks = append(checks, step.DrawMicrobatch(t, a, rank, shares[rank]))
	}
	return slices.Compact(checks)
}

// auditDue reports whether the next attempt must be a periodic audit. A running audit counts, although auditStep does not show it yet.
func (n *Node) auditDue() bool {
	a := n.gen.attempt
	if a.Kind != step.Update || n.gen.view.World() == 1 || n.gen.audits() {
		return false
	}
	steps := step.UpdateSteps(n.task, a.Step)
	interval := step.AuditInterval(n.health.stepTime, n.proof.auditTook, n.proof.trainedAtAudit/steps)
	return a.Step+steps >= n.proof.auditStep+steps*interval
}

// timeAudit calls f and adds its time to the running audit.
func (n *Node) timeAudit(f func()) { n.proof.auditSpent += n.clock(f) }

// learnAuditTime updates the average time of an audit, from which auditDue derives the interval.
func (n *Node) learnAuditTime(vd *step.Verdict) {
	if !n.gen.audits() || !vd.SpotChecked {
		return
	}
	took := time.Duration(min(vd.AuditNanos, uint64(time.Hour)))
	if n.proof.auditTook == 0 {
		n.proof.auditTook = took
	}
	n.proof.auditTook += (min(took, 4*n.proof.auditTook) - n.proof.auditTook) / 4 // limits the weight of a single slow audit
	n.proof.auditSpent, n.proof.trainedAtAudit = 0, n.phases.Steps
}
