package observe

import (
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// States of a run that is read from its journals.
const (
	training = "training"
	stopped  = "stopped"
	finished = "finished"
)

// Run returns the whole run: each epoch and event once, regardless of failures, its steps downsampled to at most 2,000 points, its progress
// and its nodes. Fields that only the job or a running node can provide, such as Layers, are not set.
func (h *History) Run() Run {
	clock := clockOf(h.merger.Processes)
	r := h.summary(clock)
	r.Scalars = h.scalars()
	r.Epochs = h.epochs.list(clock, func(*epoch) bool { return true })
	r.Steps = h.steps.columns(clock, h.stepLosses(), r.State != training, func(*point) bool { return true })
	r.Events = h.events.list(clock, func(*event) bool { return true })
	return r
}

// changes returns what has changed since the last call.
func (h *History) changes() Run {
	clock := clockOf(h.merger.Processes)
	if !clock.continues(h.clock) {
		h.touch()
	}
	now := h.summary(clock)
	r := now.since(h.known)
	h.clock, h.known = clock, now
	r.Epochs = h.epochs.list(clock, func(e *epoch) bool { return take(&e.changed) })
	hasChanged := func(p *point) bool { return take(&p.changed) }
	r.Steps = h.steps.columns(clock, h.stepLosses(), now.State != training, hasChanged)
	r.Events = h.events.list(clock, func(e *event) bool { return take(&e.changed) })
	if len(r.Epochs) > 0 || r.Periods != nil {
		r.Scalars = h.scalars()
	}
	return r
}

// take returns a flag and clears it.
func take(flag *bool) bool {
	was := *flag
	*flag = false
	return was
}

// touch marks everything as changed, after the clock has changed.
func (m *merged) touch() {
	for _, e := range m.epochs {
		e.changed = true
	}
	for i := range m.steps.points {
		m.steps.points[i].changed = true
	}
	for _, e := range m.events {
		e.changed = true
	}
}

// summary returns a Run without epochs, steps and events.
func (h *History) summary(clock clock) Run {
	r := Run{ID: h.merger.Fingerprint(), Name: runName(h.dir), Job: h.start.Job, State: h.state(), PositiveClass: h.start.PositiveClass}
	r.Base, r.Tokens, r.Periods = h.base, h.start.Tokens, h.periods()
	r.Progress = h.progress(clock, r.State)
	r.Nodes = h.nodes(r.State, r.Progress)
	if r.State != training {
		r.Error = h.Failure()
	}
	if r.State == finished {
		r.Result = new(h.result)
	}
	return r
}

// runName returns the name of a run directory.
func runName(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return filepath.Base(dir)
}

// silence returns how long a training node may write nothing. After that, a run whose nodes wait for others counts as stopped.
func (h *History) silence() time.Duration { return time.Minute + 20*h.steps.stepTime() }

// staleAfter is the age at which progress is stale. Nodes also write to their journals during a long step.
const staleAfter = 15 * time.Second

// Age returns the age of stale progress, in whole seconds. It is 0 if the progress is current, if the run is finished,
// or if the node that wrote last has recorded its end.
func (h *History) Age() time.Duration {
	age := h.now().Sub(h.newest)
	moreIsDue := slices.ContainsFunc(h.journals, func(j *nodeJournal) bool {
		return !j.Process.Ended && j.Process.Last.Equal(h.newest)
	})
	if age < staleAfter || h.over || !moreIsDue {
		return 0
	}
	return age.Round(time.Second)
}

func (h *History) state() string {
	if h.over {
		return finished
	}
	alive := slices.ContainsFunc(h.journals, func(j *nodeJournal) bool { return !j.Process.Ended && !h.isDead(j) })
	if alive && h.now().Sub(h.newest) < h.silence() {
		return training
	}
	return stopped
}

// Abandoned reports whether the journals end without saying how the run has ended: its last nodes were killed, or have
// been silent for long.
func (h *History) Abandoned() bool {
	var last *nodeJournal // the one that has trained last
	for _, j := range h.journals {
		if last == nil || j.step.After(last.step) {
			last = j
		}
	}
	endedLater := func(j *nodeJournal) bool { return j.end != nil && j.end.Time.After(last.Process.Last) }
	return h.state() == stopped && last != nil && last.running && !slices.ContainsFunc(h.journals, endedLater)
}

// Failure returns the latest error of a node that the run has not outlived, or "" if there is none. The run outlives an
// error if other nodes train beyond its step or save the final model, or if a node starts afterwards.
func (h *History) Failure() string {
	var newest journal.Record
	for _, j := range h.journals {
		switch end := j.end; {
		case end == nil:
		case end.Failure() == "":
			if h.over && end.Model != "" {
				return ""
			}
		case end.Time.After(h.start.Time) && end.Time.After(newest.Time) && !h.steps.isAhead(end):
			newest = *end
		}
	}
	return newest.Failure()
}

func (h *History) progress(clock clock, state string) *Progress {
	p := &Progress{Epoch: 1, Epochs: h.start.Epochs, Step: h.steps.last, Steps: h.start.Steps, At: clock.at(h.newest)}
	if n := len(h.epochs); n > 0 {
		p.Epoch = h.epochs[n-1].Epoch
		if h.steps.last > h.epochs[n-1].Step {
			p.Epoch++
		}
	}
	if state == finished {
		p.Steps = p.Step // it may have stopped early
	}
	if state != training {
		return p
	}
	p.Rate, p.World = h.steps.rate(), h.steps.world
	if r := h.activity; r.Time.After(h.start.Time) {
		p.Rate, p.Left = r.Activity.Rate, max(0, r.Activity.Left-h.newest.Sub(r.Time).Seconds())
		if r.Time.Equal(h.newest) {
			p.Doing, p.Part = r.Activity.Doing, r.Activity.Part
		}
	}
	return p
}

// since returns the fields of a summary that differ from those of the one before.
func (r Run) since(old Run) Run {
	r.Name = changed(r.Name, old.Name)
	r.Job = changed(r.Job, old.Job)
	r.PositiveClass = changed(r.PositiveClass, old.PositiveClass)
	r.Tokens = changed(r.Tokens, old.Tokens)
	r.Base = changed(r.Base, old.Base)
	r.Periods = changed(r.Periods, old.Periods)
	r.State = changed(r.State, old.State)
	r.Error = changed(r.Error, old.Error)
	r.Progress = changed(r.Progress, old.Progress)
	r.Result = changed(r.Result, old.Result)
	r.Nodes = changed(r.Nodes, old.Nodes)
	return r
}

// changed returns a value, or the zero value if it is the old one.
func changed[T any](now, old T) T {
	if reflect.DeepEqual(now, old) {
		var none T
		return none
	}
	return now
}
