// Package adoption decides what a node does when it meets a node of another run.
//
// Nodes with one job file can build different runs: they may have other default numerics, find other parts of a table,
// lack the checkpoint of a fork, or plan other nights. One of them then yields, and restarts in the run of the other.
// Gossip also finds unrelated runs, after a wrong --join or at the address of a lost node.
//
// Each node calls [Decide] by itself, and no message settles the outcome. These properties hold for every pair:
//
//   - A node with a step never yields, and one with earlier nights never to a run of its job without them. The first
//     night is no earlier night until it has finished.
//   - Two nodes never both yield, even if gossip is late: a node knows its own [Stage], and can only underestimate that
//     of the other.
//   - A node whose run was founded or has begun never refuses, nor yields to a numerics version that it cannot use.
package adoption

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/job"
)

// A Stage is how far a node has come in its run.
type Stage int

// The stages, in order.
const (
	Opening  Stage = iota // it has only a job, and builds its run from that of another node
	Joining               // it was told to join others
	Founding              // it was not
	Member                // it has entered a view
	Trained               // its state is not the initial one
	Finished              // it has the final state
)

// StageOf returns the stage that a node with a run announces.
func StageOf(f view.Fact) Stage {
	switch {
	case f.Finished:
		return Finished
	case f.Transition > 0:
		return Trained
	case f.Entry != 0:
		return Member
	case f.Founder:
		return Founding
	}
	return Joining
}

// A Node is one side of a meeting.
type Node struct {
	Name  string
	Stage Stage
	Run   step.Identity // zero until the node has described it; only Numerics and Job while it is Opening
}

// A Meeting is what a node knows about itself and a node of another run.
type Meeting struct {
	Own, Other Node

	Peers    Stage // the highest among the live nodes of the own run
	Belongs  bool  // the own run is known to have been founded or begun, even if its nodes are gone by now
	ThirdRun bool  // a node of yet another run is present
	Gone     bool  // the other node has left, or seems dead
	Overdue  bool  // the time for an answer, and for other nodes to restart, is over

	// Interrupted has the fingerprints of the nights from whose checkpoints the own night was planned, as long as none
	// of them has finished. Such a node has restarted in its first night, which the others may still be training.
	Interrupted [][32]byte

	CanResume func(numerics int) bool // whether the own node can restart with another version; nil means never
}

// A Verdict is the kind of a decision.
type Verdict int

// The verdicts. After Ask and Wait, the node decides again.
const (
	Ask    Verdict = iota // request the description of the other run
	Wait                  // the other node is expected to restart, or is gone
	Stay                  // report the other node, and ignore it
	Refuse                // exit: this node is in the wrong cluster
	Adopt                 // restart in the other run, or exit if that is impossible
)

// Take says what a node adopts from another run. The rest can only be compared under one numerics version, so Numerics
// comes alone, and a second adoption may follow.
type Take struct {
	Numerics bool
	Parts    bool // the list of a table's parts, with the fitted preprocessing
	Start    bool // the initial state, with its preprocessing; that of a night also has the parts
}

// A Reason is the rule that has decided a meeting. Its text completes a sentence of the own node's log.
type Reason string

// The reasons for Ask and Wait.
const (
	Undescribed Reason = "the other node has not described its run"
	OtherIsGone Reason = "the other node is gone"
	OtherYields Reason = "the other node is the one that should join this run"
	ThirdRun    Reason = "both nodes may still join a third run"
)

// The reasons for Stay.
const (
	HasTrained    Reason = "this node has already trained, and would lose its steps"
	KeepsHistory  Reason = "that run lacks the earlier nights of this node"
	OtherIsOver   Reason = "that run is an earlier night, which has finished"
	OwnNightWins  Reason = "the night of this node has begun, or is the more current one"
	LacksNumerics Reason = "this node cannot use the numerics version of that run"
	Belongs       Reason = "the run of this node was founded or has begun"
	FirstName     Reason = "both nodes are new, and the one with the later name yields"
)

// The reasons for Adopt and Refuse.
const (
	HasNoRun        Reason = "this node has no run yet"
	OtherIsFork     Reason = "that run is a fork, and this node has not begun"
	OtherHasHistory Reason = "that run has earlier nights, which this node lacks"
	OtherNightWins  Reason = "that night has begun, or is the more current one"
	OtherHasBegun   Reason = "that run has begun with other parts"
	IsNew           Reason = "this node is new, and was told to join others"
)

// A Decision is the result of a meeting.
type Decision struct {
	Verdict Verdict
	Reason  Reason
	Take    Take // zero unless the verdict is Adopt
}

// Yields reports whether the node gives up its run.
func (d Decision) Yields() bool { return d.Verdict == Refuse || d.Verdict == Adopt }

// Decide returns what the own node does, and why.
func Decide(m Meeting) Decision {
	var d Decision
	d.Verdict, d.Reason = m.verdict()
	if m.Gone && (d.Yields() || !m.Other.isDescribed()) {
		return Decision{Verdict: Wait, Reason: OtherIsGone}
	}
	if d.Verdict == Adopt {
		d.Take = m.Own.takeFrom(m.Other)
	}
	return d
}

func (m Meeting) verdict() (Verdict, Reason) {
	own, other := m.Own, m.Other
	stage := max(own.Stage, m.Peers)
	hasOtherParts := own.Run.HasOtherParts(other.Run)
	follows, byStart := own.follows(other, stage, m.returnsToFirstNight())
	isFollowed, _ := other.follows(own, other.Stage, false)
	switch {
	case !other.isDescribed() && !m.Overdue:
		return Ask, Undescribed
	case own.Stage == Opening:
		return adoptIf(own.hasJobOf(other) || own.hasOtherNumerics(other)), HasNoRun

	// Forks and nights are ordered by their initial states.
	case follows && (m.Belongs || stage > Joining) && m.lacksNumerics():
		return Stay, LacksNumerics
	case follows:
		return Adopt, byStart
	case isFollowed:
		return Wait, OtherYields
	case own.isOtherNight(other):
		return Stay, byStart
	case own.hasHistory() && !other.hasHistory() && (other.Stage < Trained || own.sharesLog(other)):
		return Stay, KeepsHistory

	// All other runs are ordered by the stages and names of their nodes.
	case m.ThirdRun && !m.Overdue && own.Stage < Trained && other.Stage < Member:
		return Wait, ThirdRun
	case hasOtherParts && other.Stage >= Member && stage < min(other.Stage, Trained):
		return Adopt, OtherHasBegun
	case own.Stage >= Trained:
		return Stay, HasTrained
	case m.Belongs, stage > Joining:
		return Stay, Belongs
	case other.Stage == Joining && other.Name >= own.Name:
		return Stay, FirstName
	}
	return adoptIf(hasOtherParts || own.hasOtherNumerics(other)), IsNew
}

// returnsToFirstNight reports whether the other node trains the night in which the own one was interrupted. Before its
// first step, the other node is the one that yields.
func (m Meeting) returnsToFirstNight() bool {
	return m.Other.Stage >= Trained && slices.Contains(m.Interrupted, m.Other.Run.Fingerprint())
}

// lacksNumerics reports whether the other run has a numerics version that the own node cannot use.
func (m Meeting) lacksNumerics() bool {
	return m.Own.hasOtherNumerics(m.Other) && (m.CanResume == nil || !m.CanResume(m.Other.Run.Numerics))
}

func adoptIf(isPossible bool) Verdict {
	if isPossible {
		return Adopt
	}
	return Refuse
}

// follows reports whether n gives up its initial state for that of another node. stage is the highest in the run of n.
// returns means that all the history of n is from the run of the other node.
func (n Node) follows(other Node, stage Stage, returns bool) (bool, Reason) {
	own, theirs := n.Run.Night, other.Run.Night
	switch {
	case n.Stage >= Trained:
		return false, HasTrained
	case !n.sharesLog(other) && stage < Trained && n.Run.MayAdopt(other.Run):
		return true, OtherIsFork
	case !n.sharesLog(other):
		return false, Belongs
	case other.Stage == Finished && theirs.Compare(own) < 0:
		return false, OtherIsOver

	// The log may have lost its first parts, however many rows it has now.
	case other.hasHistory() && !n.hasHistory():
		return true, OtherHasHistory
	case n.hasHistory() && !other.hasHistory() && !returns:
		return false, KeepsHistory
	case n.hasOtherNumerics(other):
		return false, LacksNumerics
	}
	ownRun, otherRun := n.Run.Fingerprint(), other.Run.Fingerprint()
	order := cmp.Or(
		cmp.Compare(max(other.Stage, Founding), max(stage, Founding)), // a founder's night is no better than another
		theirs.CompareStarts(own),
		theirs.Compare(own),
		bytes.Compare(otherRun[:], ownRun[:]),
	)
	if order > 0 {
		return true, OtherNightWins
	}
	return false, OwnNightWins
}

// takeFrom returns what n needs in order to build the run of another node.
func (n Node) takeFrom(other Node) Take {
	continuesNight := other.hasPeriods() && other.Run.IsForked()
	switch {
	case n.hasOtherNumerics(other):
		return Take{Numerics: true}
	case n.Stage == Opening:
		return Take{Parts: true, Start: continuesNight}
	case other.hasPeriods():
		return Take{Parts: !continuesNight, Start: continuesNight}
	}
	return Take{Parts: n.Run.HasOtherParts(other.Run), Start: n.Run.MayAdopt(other.Run)}
}

func (n Node) isDescribed() bool { return n.Run.Job != nil }

func (n Node) hasPeriods() bool { return n.Run.Night.Rows > 0 }

// hasHistory reports whether the node has planned its night from the checkpoints of earlier ones.
func (n Node) hasHistory() bool { return n.Run.Night.First > 0 || n.Run.Night.Revision > 0 }

func (n Node) hasJobOf(other Node) bool { return bytes.Equal(n.Run.Job, other.Run.Job) }

// hasOtherNumerics says nothing about the jobs, since their defaults depend on the version.
func (n Node) hasOtherNumerics(other Node) bool {
	return other.isDescribed() && n.Run.Numerics != other.Run.Numerics
}

func (n Node) isOtherNight(other Node) bool { return n.hasPeriods() && n.hasJobOf(other) }

// sharesLog reports whether two runs are nights of one job, under any numerics versions.
func (n Node) sharesLog(other Node) bool {
	matters := func(difference string) bool { return !strings.HasPrefix(difference, "numerics: ") }
	return n.hasPeriods() && other.hasPeriods() && !slices.ContainsFunc(job.Diff(n.Run.Job, other.Run.Job), matters)
}
