package replica

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// A node of another run is reported and then ignored. Only a new node that was told to join such a node exits.

// IncompatibleError reports a node whose job, dataset or program differs from this node's.
type IncompatibleError struct {
	Node, Addr  string
	Differences []string // between the two runs
	Numerics    int      // numerics version of the other run; 0 if unknown
	Fork        bool     // the other run is a fork, and this one has not started and differs in nothing else
}

func (e *IncompatibleError) Error() string {
	return fmt.Sprintf("%s (%s) belongs to another run: %s", e.Node, e.Addr, strings.Join(e.Differences, "; "))
}

// OtherPartsError is an IncompatibleError of a node that has not started, and whose job is that of the run. It has
// found other parts of a table than the run began with.
type OtherPartsError struct {
	*IncompatibleError
	Parts []byte // those of the run, as in dataset.Env; set by the caller that has copied them
}

// Unwrap returns the IncompatibleError.
func (e *OtherPartsError) Unwrap() error { return e.IncompatibleError }

// unanswered is a node of another run that has not described its run yet.
type unanswered struct {
	view.Stranger
	since, next time.Time // times of the first and the next request
	wasNew      bool      // this node had not trained at the first request; it may begin alone before the answer arrives
}

// A node of another run is asked again, since it may be starting or restarting, as nodes do that join a fork.
const (
	askAgain   = 200 * time.Millisecond
	askTimeout = 10 * time.Second
)

// compareRuns finds out how the run of another node differs. This node exits if it is the junior of the two, and
// otherwise reports the other one. If a fork meets a run that has not started and could be the same fork, the latter is
// the junior.
func (h *Host) compareRuns(s unanswered) {
	ofThirdRun := func(f *view.Fact) bool { return f.Trajectory != h.task.Trajectory && f.Trajectory != s.Fact.Trajectory }
	h.world.Describe(s.Fact.Addr, func(answer []byte, err error) {
		e, adopted := h.incompatibility(s.Fact, answer, err)
		h.event(func(now time.Time) {
			mayAskAgain := now.Sub(s.since) < askTimeout
			neitherStarted := s.Fact.Entry == 0 && h.node.State().Transition == 0
			isSenior, night := h.givesWayTo(s, answer), h.otherNight(answer)
			switch {
			case err != nil && mayAskAgain:
				s.next = now.Add(askAgain)
				h.unanswered = append(h.unanswered, s)
			case e == nil: // a process of this run has that address now
			case night != nil && h.yieldsToNight(s, night):
				h.node.Abort(now, errorForNight(e, night))
			case night != nil && s.Fact.Transition == 0 && s.Fact.Entry == 0: // that node restarts with this night
				h.node.Views().Ignore(s.Fact.Node())
			case night != nil:
				h.ignore(now, e, s.Fact)
			case adopted && s.Fact.Transition == 0: // that node restarts with the initial state of this run
			case !e.Fork && neitherStarted && mayAskAgain && h.node.Views().PeersThat(ofThirdRun) != nil:
				s.next = now.Add(askAgain) // both may adopt the third run
				h.unanswered = append(h.unanswered, s)
			case isSenior && s.wasNew && h.hasOtherParts(answer):
				h.node.Abort(now, &OtherPartsError{IncompatibleError: e})
			case isSenior || e.Fork:
				h.node.Abort(now, e)
			default:
				h.ignore(now, e, s.Fact)
			}
		})
	})
}

// ignore reports a node of another run, and continues without it.
func (h *Host) ignore(now time.Time, e *IncompatibleError, other view.Fact) {
	h.node.Views().Ignore(other.Node())
	text := e.Error() + "; this node ignores it"
	h.world.Report(report.Event{Time: now, Kind: string(report.EventIncompatible), Node: other.ID, Text: text})
}

// askUnanswered repeats the request to live nodes that have not answered.
func (h *Host) askUnanswered(now time.Time) {
	if len(h.unanswered) == 0 {
		return
	}
	living := h.node.Views().Peers()
	h.unanswered = slices.DeleteFunc(h.unanswered, func(s unanswered) bool {
		listed := slices.ContainsFunc(living, func(f view.Fact) bool { return f.Node() == s.Fact.Node() })
		lives := listed || !s.Senior // a node that has trained does not list those of other runs
		if lives && now.Before(s.next) {
			return false
		}
		if lives {
			h.compareRuns(s)
		}
		return true
	})
}

// incompatibility compares this run with that of another node, given its answer to Describe. adopted reports whether
// the other run could be this one, which is a fork. e is nil if the answer describes this run.
func (h *Host) incompatibility(f view.Fact, answer []byte, err error) (e *IncompatibleError, adopted bool) {
	var other step.Identity
	if err == nil {
		err = json.Unmarshal(answer, &other)
	}
	if err == nil && other.Fingerprint() == h.task.Trajectory {
		return nil, false
	}
	e = &IncompatibleError{Node: f.ID, Addr: f.Addr, Differences: []string{"it did not report the differences"}}
	if err == nil {
		here := h.task.Identity()
		e.Numerics, e.Differences = other.Numerics, here.Differences("this node", f.ID, other)
		e.Fork = here.MayAdopt(other) && h.node.State().Transition == 0
		adopted = other.MayAdopt(here)
	}
	return e, adopted
}

// givesWayTo reports whether this node is the junior of a node of another run, given its answer to Describe.
func (h *Host) givesWayTo(s unanswered, answer []byte) bool {
	self := h.node.Views().Fact()
	hasBegun := func(f *view.Fact) bool {
		return f.Trajectory == self.Trajectory && (f.Entry != 0 || f.Transition > 0 || f.Founder)
	}
	isNew, otherIsNew := s.wasNew, s.Fact.Transition == 0
	switch {
	case isNew != otherIsNew && h.hasOtherParts(answer): // a run resumes, and a new node has found later parts
		return isNew
	case h.hasOtherParts(answer) && s.Fact.Entry != 0, h.hasOtherNumerics(answer): // it restarts to join that run
		return s.Senior
	case self.Founder, self.Transition > 0, h.node.Views().PeersThat(hasBegun) != nil: // it is where it belongs
		return false
	}
	return s.Senior
}

// hasOtherNumerics reports whether an answer to Describe describes this node's job, with another numerics version.
func (h *Host) hasOtherNumerics(answer []byte) bool {
	var other step.Identity
	here := h.task.Identity()
	return json.Unmarshal(answer, &other) == nil && other.Numerics != here.Numerics && bytes.Equal(other.Job, here.Job)
}

// hasOtherParts reports whether an answer to Describe describes this node's job, on other parts of a table.
func (h *Host) hasOtherParts(answer []byte) bool {
	var other step.Identity
	return json.Unmarshal(answer, &other) == nil && h.task.Identity().HasOtherParts(other)
}
