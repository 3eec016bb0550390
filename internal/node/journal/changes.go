package journal

import (
	"strings"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// Change is a membership change. It lies between two state changes.
type Change struct {
	At         time.Time     // of the state change before
	Generation uint64        // that it started
	Cause      *Record       // the event that opened the generation; nil if no journal has one, and for a Restart
	Restart    bool          // no node was running in between
	Failure    bool          // a node or a link failed; for a Restart, the last node did not exit cleanly
	Noticed    time.Duration // from At until the other nodes noticed the loss; 0 if no node was lost
	Pause      time.Duration // from At until the next state change
	Idle       time.Duration // part of Pause in which no node ran, or fewer than min_nodes
	Recomputed int           // state changes that had to be recomputed
}

// Progress summarizes the state changes of a run.
type Progress struct {
	Changes  []Change      // by time
	Interval time.Duration // median time between two state changes of a generation
	Steps    int           // number of distinct optimizer steps
}

// Progress reads the journals again, and its memory use depends only on the number of events. If each is not nil, it receives all
// records by time, including those that an outline has not kept. A record is valid only during the call.
func (t *Timeline) Progress(each func(*Source, *Record)) (Progress, error) {
	f := &changeFinder{timeline: t, seen: map[generation]bool{}, intervals: durations{}}
	err := t.interleave(func(s *Source, r *Record) {
		f.add(r)
		if each != nil {
			each(s, r)
		}
	})
	f.Interval = f.intervals.median()
	return f.Progress, err
}

// changeFinder finds where the generation changes between two state changes.
type changeFinder struct {
	Progress
	timeline  *Timeline
	seen      map[generation]bool
	steps     spans[bool]       // the optimizer steps so far
	done      spans[generation] // the last one that made a state version
	intervals durations         // between two state changes of a generation
	last      time.Time         // of the last state change; zero before the first
	idle      time.Time         // since when too few nodes have been running; zero while they train
}

// add takes the records of all nodes, by time.
func (f *changeFinder) add(r *Record) {
	if f.idle.IsZero() && r.EventKind() == report.EventWaiting && strings.Contains(r.Text, "min_nodes") {
		f.idle = r.Time
	}
	if r.T != "step" {
		return
	}
	if r.IsUpdate() {
		for s := r.Step - r.UpdateSteps(); s < r.Step; s++ {
			if _, known := f.steps.put(s, true); !known {
				f.Steps++
			}
		}
	}
	g := f.timeline.generationOf(r)
	before, known := f.done.put(r.Transition, g)
	switch {
	case f.last.IsZero():
	case !f.seen[g]:
		f.Changes = append(f.Changes, f.change(g, r.Time))
	case !known:
		f.intervals.add(r.Time.Sub(f.last))
	}
	if known && before != g && len(f.Changes) > 0 {
		f.Changes[len(f.Changes)-1].Recomputed++
	}
	f.seen[g] = true
	if !known || before != g {
		f.last = r.Time
	}
	f.idle = time.Time{}
}

// change returns the change that led to a generation, whose first state change was at the given time.
func (f *changeFinder) change(g generation, at time.Time) Change {
	t, idle := f.timeline, f.idle
	c := Change{At: f.last, Generation: g.number, Pause: at.Sub(f.last)}
	if g.session != t.sessionAt(f.last) {
		idle = f.last // until somebody started nodes again
		c.Restart, c.Failure = true, g.session == 0 || !t.sessions[g.session-1].resumes
	} else if c.Cause = t.openings[g]; c.Cause != nil && isFailure(c.Cause.EventKind()) {
		c.Failure, c.Noticed = true, max(0, viewOf(c.Cause).Known.Sub(c.At))
	}
	if !idle.IsZero() {
		c.Idle = at.Sub(idle)
	}
	return c
}
