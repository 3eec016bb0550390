// Package adoption decides what a node does when it meets a node of another run.
//
// Nodes with one job file can build different runs: they may have other default numerics, find other parts of a table,
// lack the checkpoint of a fork, or plan other nights. One of them then yields, and restarts in the run of the other.
// Gossip also finds unrelated runs, after a wrong --join or at the address of a lost node.
//
// Each node calls [Decide] by itself, and no message settles the outcome. These properties hold for every pair:
//
//   - A node with a step never yields, and one with earlier nights never to a run of its job without them.
//   - Two nodes never both yield, even if gossip is late: a node knows its own [Stage], and can only underestimate that
//     of the other.
//   - A node whose run was founded or has begun never refuses, nor yields to a numerics version that it cannot use.
package adoption

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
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

// A Decision is the result of a meeting.
type Decision struct {
	Verdict Verdict
	Take    Take // zero unless the verdict is Adopt
}

// Yields reports whether the node gives up its run.
func (d Decision) Yields() bool { return d.Verdict == Refuse || d.Verdict == Adopt }

// Decide returns what the own node does.
func Decide(m Meeting) Decision {
	d := Decision{Verdict: m.verdict()}
	if m.Gone && (d.Yields() || !m.Other.isDescribed()) {
		return Decision{Verdict: Wait}
	}
	if d.Verdict == Adopt {
		d.Take = m.Own.takeFrom(m.Other)
	}
	return d
}

func (m Meeting) verdict() Verdict {
	own, other := m.Own, m.Other
	stage := max(own.Stage, m.Peers)
	hasOtherParts := own.Run.HasOtherParts(other.Run)
	switch {
	case !other.isDescribed() && !m.Overdue:
		return Ask
	case own.Stage == Opening:
		return adoptIf(own.hasJobOf(other) || own.hasOtherNumerics(other))

	// Forks and nights are ordered by their initial states.
	case own.follows(other, stage):
		if (m.Belongs || stage > Joining) && m.lacksNumerics() {
			return Stay
		}
		return Adopt
	case other.follows(own, other.Stage):
		return Wait
	case own.isOtherNight(other):
		return Stay
	case own.hasHistory() && !other.hasHistory() && (other.Stage < Trained || own.sharesLog(other)):
		return Stay

	// All other runs are ordered by the stages and names of their nodes.
	case m.ThirdRun && !m.Overdue && own.Stage < Trained && other.Stage < Member: // both may adopt that run
		return Wait
	case hasOtherParts && other.Stage >= Member && stage < min(other.Stage, Trained):
		return Adopt
	case m.Belongs, stage > Joining, other.Stage == Joining && other.Name >= own.Name:
		return Stay
	}
	return adoptIf(hasOtherParts || own.hasOtherNumerics(other))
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
func (n Node) follows(other Node, stage Stage) bool {
	own, theirs := n.Run.Night, other.Run.Night
	switch {
	case n.Stage >= Trained:
		return false
	case !n.sharesLog(other):
		return stage < Trained && n.Run.MayAdopt(other.Run)
	case other.Stage == Finished && theirs.Compare(own) < 0: // it is left over from an earlier night
		return false
	case n.hasHistory() != other.hasHistory(): // the log may have lost its first parts, however many rows it has now
		return other.hasHistory()
	case n.hasOtherNumerics(other):
		return false
	}
	ownRun, otherRun := n.Run.Fingerprint(), other.Run.Fingerprint()
	return cmp.Or(
		cmp.Compare(max(other.Stage, Founding), max(stage, Founding)), // a founder's night is no better than another
		theirs.CompareStarts(own),
		theirs.Compare(own),
		bytes.Compare(otherRun[:], ownRun[:]),
	) > 0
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
