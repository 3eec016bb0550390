package web

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// unreachable is the state of a run on which no node reports, although it is not known to have ended.
const unreachable = "unreachable"

// An Ending says how the node of a page has ended. Its last Status does not: a node that leaves is waiting for a view.
type Ending struct {
	Err     error // nil if the node has finished, left or stopped
	EndsRun bool  // the other nodes end with it
}

// End makes the page show how its node has ended. Call it after the last Report.
func (n *Node) End(e Ending) { n.ending.Store(&e) }

// mark sets the state and the error of a run. s is the last Status of the node.
func (e *Ending) mark(r *observe.Run, s *train.Status) {
	dropPace(r)
	if e.Err != nil {
		r.Error = e.Err.Error()
	}
	switch {
	case r.State == "finished":
	case !e.EndsRun && slices.ContainsFunc(slices.Concat(s.Members, s.Others), stays):
		r.State, r.Waiting = unreachable, fmt.Sprintf("%s has exited, and the other nodes continue", s.Node)
	default:
		r.State, r.Waiting = "stopped", ""
	}
}

// stays reports whether m is another node that has not announced its exit.
func stays(m train.MemberStatus) bool { return !m.Self && m.Role != "leaving" }
