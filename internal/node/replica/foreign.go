package replica

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/adoption"
	"github.com/dlnode/dlnode/train/report"
)

// Package adoption decides what a node does about one of another run. This file gathers the inputs, and acts.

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

// AdoptError is the IncompatibleError of a node that should restart in the other run.
type AdoptError struct {
	*IncompatibleError
	Take       adoption.Take
	Own, Other step.Identity
}

// Unwrap returns the IncompatibleError.
func (e *AdoptError) Unwrap() error { return e.IncompatibleError }

// Incompatibility returns the error for a decision about the node at addr.
func Incompatibility(m adoption.Meeting, d adoption.Decision, addr string) error {
	e := Adoption(m, d, addr)
	if d.Verdict != adoption.Adopt {
		return e.IncompatibleError
	}
	return e
}

// Adoption describes the run that a node adopts from the node at addr.
func Adoption(m adoption.Meeting, d adoption.Decision, addr string) *AdoptError {
	own, other := m.Own.Run, m.Other.Run
	e := &IncompatibleError{Node: m.Other.Name, Addr: addr, Numerics: other.Numerics, Fork: d.Take.Start}
	e.Differences = []string{"it did not report the differences"}
	if other.Job != nil {
		e.Differences = own.Differences("this node", e.Node, other)
	}
	return &AdoptError{e, d.Take, own, other}
}

// meetings is what a Host knows for its decisions about other runs.
type meetings struct {
	open        []*meeting
	run         step.Identity  // of this node; zero before the first meeting
	stage       adoption.Stage // the highest that this node has announced; its fact forgets a view that has excluded it
	belongs     bool           // as in adoption.Meeting
	interrupted [][32]byte     // as in adoption.Meeting
	canResume   func(int) bool // as in adoption.Meeting
	holdsJoined bool           // Host.Joined has not reached the node yet
}

// meeting is a node of another run about which the decision is not final.
type meeting struct {
	fact         view.Fact     // the latest
	run          step.Identity // zero until it has answered
	since, next  time.Time     // times of the first and the next request
	asking, gone bool
	reported     bool
}

// A node of another run is asked again, since it may be starting or restarting.
const (
	askAgain   = 200 * time.Millisecond
	askTimeout = 10 * time.Second
)

// hear records news of any node, including this one.
func (h *Host) hear(f view.Fact, gone bool) {
	ms, stage := &h.meetings, adoption.StageOf(f)
	if f.Node() == h.self {
		ms.stage = max(ms.stage, stage)
	}
	ms.belongs = ms.belongs || f.Trajectory == h.task.Trajectory && stage > adoption.Joining
	for _, m := range ms.open {
		if m.fact.Node() != f.Node() {
			continue
		}
		if now := h.world.Now(); m.gone && !gone && now.Sub(m.since) >= askTimeout { // it needs time to answer
			m.since = now
		}
		m.fact, m.gone = f, gone
	}
}

// meet begins a meeting.
func (h *Host) meet(f view.Fact) {
	if h.meetings.run.Job == nil {
		h.meetings.run = h.task.Identity()
	}
	m := &meeting{fact: f, since: h.world.Now()}
	h.meetings.open = append(h.meetings.open, m)
	h.ask(m)
}

func (h *Host) ask(m *meeting) {
	m.asking = true
	h.world.Describe(m.fact.Addr, func(answer []byte, err error) {
		h.event(func(now time.Time) {
			m.asking, m.next = false, now.Add(askAgain)
			var run step.Identity
			if err == nil && json.Unmarshal(answer, &run) == nil {
				m.run = run
			}
			h.decideMeetings(now)
		})
	})
}

// decideMeetings acts on the open meetings. A step would bind a new node to its run, so its search for other nodes
// ends only after those that it has found are decided.
func (h *Host) decideMeetings(now time.Time) {
	ms := &h.meetings
	ms.open = slices.DeleteFunc(ms.open, func(m *meeting) bool { return !m.asking && h.decide(now, m) })
	delays := func(m *meeting) bool { return ms.stage < adoption.Trained && !m.gone && now.Sub(m.since) < askTimeout }
	if ms.holdsJoined && !slices.ContainsFunc(ms.open, delays) {
		ms.holdsJoined = false
		h.node.Ready(now)
	}
}

// decide acts on one meeting, and reports whether that is over.
func (h *Host) decide(now time.Time, m *meeting) (over bool) {
	views := h.node.Views()
	if m.run.Fingerprint() == h.task.Trajectory { // a process of this run has that address now
		views.Ignore(m.fact.Node())
		return true
	}
	known := h.knowledge(now, m)
	switch d := adoption.Decide(known); d.Verdict {
	case adoption.Ask:
		if !now.Before(m.next) {
			h.ask(m)
		}
		return false
	case adoption.Wait:
		if known.Overdue && known.Gone {
			views.Ignore(m.fact.Node())
		} else if known.Overdue {
			h.ignore(now, m, known, d)
		}
		return known.Overdue && known.Own.Stage >= adoption.Trained // until then, news can make this node yield
	case adoption.Stay:
		h.ignore(now, m, known, d)
	default:
		h.node.Abort(now, Incompatibility(known, d, m.fact.Addr))
	}
	return true
}

// ignore continues without a node of another run, and reports once why.
func (h *Host) ignore(now time.Time, m *meeting, known adoption.Meeting, d adoption.Decision) {
	if m.reported {
		return
	}
	m.reported = true
	h.node.Views().Ignore(m.fact.Node())
	text := fmt.Sprintf("%v; this node ignores it, because %s", Incompatibility(known, d, m.fact.Addr), d.Reason)
	h.world.Report(report.Event{Time: now, Kind: string(report.EventIncompatible), Node: m.fact.ID, Text: text})
}

// knowledge returns the inputs of a decision.
func (h *Host) knowledge(now time.Time, m *meeting) adoption.Meeting {
	ms, self := &h.meetings, h.node.Views().Fact()
	self.Transition = h.node.State().Transition
	known := adoption.Meeting{
		Own:     adoption.Node{Name: self.ID, Stage: max(ms.stage, adoption.StageOf(self)), Run: ms.run},
		Other:   adoption.Node{Name: m.fact.ID, Stage: adoption.StageOf(m.fact), Run: m.run},
		Belongs: ms.belongs, Gone: m.gone, Overdue: now.Sub(m.since) >= askTimeout, CanResume: ms.canResume,
		Interrupted: ms.interrupted,
	}
	for _, f := range h.node.Views().Peers() {
		if f.Trajectory == self.Trajectory {
			known.Peers = max(known.Peers, adoption.StageOf(f))
		} else if f.Trajectory != m.fact.Trajectory {
			known.ThirdRun = true
		}
	}
	return known
}
