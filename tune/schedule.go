package tune

import (
	"fmt"
	"slices"
	"time"
)

// Run is a running trial, as announced by its worker.
type Run struct {
	Trial  int           `json:"trial"`
	Values Values        `json:"values"` // the trial's values, which are expensive to recompute
	Nodes  int           `json:"nodes"`  // number of this worker's nodes that train it
	Width  int           `json:"width"`  // maximum number of nodes that can have work: the microbatches of a step
	Age    time.Duration `json:"age"`    // time since the worker started it
	Left   time.Duration `json:"left"`   // estimated remaining time; 0 if unknown
	// Join is the address at which nodes on other machines can join the trial, and Label is the name of its cluster.
	// Joined reports that this worker's nodes have joined another worker's cluster.
	Join   string `json:"join,omitempty"`
	Label  string `json:"label,omitempty"`
	Joined bool   `json:"joined,omitempty"`
	Here   bool   `json:"-"` // the trial belongs to this worker, which can add nodes without an address
}

// Verb is the action that an idle worker takes.
type Verb uint8

// The verbs.
const (
	Await Verb = iota // wait for a message from another worker
	Train             // train a trial
	Add               // record Work.Result, which follows from other results
	Join              // add a node to a running trial
	Rest              // stop: the search has ended
)

// Work is the next action of an idle worker.
type Work struct {
	Verb   Verb
	Trial  int
	Values Values
	Result Result // for Add
	Run    Run    // for Join
}

// joinLeft is the minimum remaining time of a trial that makes joining it worthwhile: the new node has to start, load the data
// and copy the state.
const joinLeft = 5 * time.Second

// Next returns the next action of an idle worker: the lowest-numbered trial that is ready and not running. It is a pure function
// of its arguments. It decides who computes a trial, never its result: with stale or missing announcements, two workers may run
// the same trial, and get the same result.
func (s *Search) Next(f *Facts, running []Run) Work {
	all := f.List()
	for _, r := range running {
		if _, known := f.Get(r.Trial); !known && r.Values != nil {
			all = append(all, Result{Trial: r.Trial, Values: r.Values, State: Paused})
		}
	}
	open := 0 // trials that have not ended
	for t := range s.Trials {
		r, known := f.Get(t)
		if known && r.Ended() {
			continue
		}
		open++
		taken := slices.ContainsFunc(running, func(r Run) bool { return r.Trial == t })
		if known {
			if w := s.resume(r, all); w.Verb == Add || w.Verb == Train && !taken {
				return w
			}
			continue
		}
		if !f.Has(s.Needs(t)) {
			break // later trials are missing results too
		}
		if taken {
			continue
		}
		if v := s.Suggest(t, all); v != nil {
			return Work{Verb: Train, Trial: t, Values: v}
		}
		open-- // the search space is exhausted
		break
	}
	if open == 0 {
		return Work{Verb: Rest}
	}
	return widen(running)
}

// resume decides how a paused trial continues. all holds the known results.
func (s *Search) resume(r Result, all []Result) Work {
	switch d, _ := s.Keep(r.Trial, r.Epochs, all); d {
	case Go:
		return Work{Verb: Train, Trial: r.Trial, Values: r.Values}
	case End:
		return Work{Verb: Add, Trial: r.Trial, Result: s.Cut(r)}
	}
	return Work{Verb: Await}
}

// Cut returns the result of a paused trial that the stopping rule prunes.
func (s *Search) Cut(r Result) Result {
	r.State, r.Model = Stopped, ""
	r.Reason = fmt.Sprintf("by the rule %s after epoch %d", s.Stop, r.Epochs)
	return r
}

// widen returns the trial that benefits most from another node: the one with the longest remaining time.
func widen(running []Run) Work {
	nodes := map[int]int{}
	for _, r := range running {
		nodes[r.Trial] += r.Nodes
	}
	best := Work{Verb: Await}
	for _, r := range running {
		reached := r.Here || r.Join != "" && !r.Joined && r.Values != nil
		if reached && nodes[r.Trial] < r.Width && r.Left/time.Duration(nodes[r.Trial]+1) >= joinLeft && r.Left > best.Run.Left {
			best = Work{Verb: Join, Trial: r.Trial, Values: r.Values, Run: r}
		}
	}
	return best
}
