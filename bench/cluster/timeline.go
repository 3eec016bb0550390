package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// change is a change of the run's state, at the time of the first node that made it.
type change struct {
	kind  step.Kind
	step  uint64 // after the change
	world int
	end   time.Time
	own   time.Duration // of the last attempt, without the pause before it
	again bool          // there were several attempts
}

// timeline is what the journals of all nodes say. Its times are those of the nodes' clock.
type timeline struct {
	started  time.Time // when the first group of nodes started
	based    time.Time // when it had validated the base; zero if the run has none
	changes  []change  // by state version
	epochs   []journal.Record
	finished bool
	busy     string // see meter.shares
}

func (t *timeline) add(r *journal.Record) {
	switch {
	case r.T == "event" && r.Generation > 0 && r.Step == 0 && (t.started.IsZero() || r.Time.Before(t.started)):
		t.started = r.Time
	case r.T == "base" && (t.based.IsZero() || r.Time.Before(t.based)):
		t.based = r.Time
	case r.T == "epoch" && r.Epoch > len(t.epochs):
		e := *r
		e.Values = slices.Clone(r.Values)
		t.epochs = append(t.epochs, e)
	case r.T == "step" && r.Transition > 0:
		for uint64(len(t.changes)) < r.Transition {
			t.changes = append(t.changes, change{})
		}
		if c := &t.changes[r.Transition-1]; c.end.IsZero() || r.Time.Before(c.end) {
			*c = change{step.Kind(r.Kind), r.Step, r.World, r.Time, time.Duration(r.Millis * float64(time.Millisecond)), r.Repeat > 0}
		}
		t.finished = t.finished || step.Kind(r.Kind) == step.Finish
	}
}

// span is the time from one change to the next.
type span struct {
	change
	steps uint64
	took  time.Duration
}

// spans returns the spans from the beginning of the first step to the first change that no journal has yet.
func (t *timeline) spans() (all []span) {
	var before change
	for i, c := range t.changes {
		if c.end.IsZero() || t.started.IsZero() {
			break
		}
		if i == 0 {
			before.end = cmp.Or(t.based, t.started)
		}
		all = append(all, span{c, c.step - before.step, c.end.Sub(before.end)})
		before = c
	}
	return all
}

// spansOf returns the spans of one kind that end after a step.
func spansOf(all []span, kind step.Kind, after uint64) []span {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return s.kind != kind || s.step <= after })
}

// validations returns a span for each validation, which may take several state changes. Failed attempts do not count.
func validations(all []span) (joined []span) {
	for _, s := range spansOf(all, step.Evaluate, 0) {
		if s.again {
			s.took = s.own
		}
		if n := len(joined); n > 0 && joined[n-1].step == s.step {
			joined[n-1].took += s.took
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

func total(spans []span) (steps uint64, took time.Duration) {
	for _, s := range spans {
		steps, took = steps+s.steps, took+s.took
	}
	return steps, took
}

// perStep returns the mean time of a step.
func perStep(updates []span) time.Duration {
	steps, took := total(updates)
	return took / time.Duration(steps)
}

// until sums the spans up to the first update that begins at or after a step.
func until(all []span, last uint64) (steps uint64, training, evaluating time.Duration) {
	for _, s := range all {
		switch {
		case s.kind == step.Evaluate:
			evaluating += s.took
		case s.kind != step.Update || steps >= last:
			return steps, training, evaluating
		default:
			steps, training = s.step, training+s.took
		}
	}
	return steps, training, evaluating
}

// describe says how many updates there are, and how long they took.
func describe(updates []span) string {
	var times []time.Duration
	for _, s := range updates {
		times = append(times, s.took)
	}
	what := "steps"
	if n := updates[0].steps; n > 1 {
		what = fmt.Sprintf("updates of up to %d steps", n)
	}
	_, took := total(updates)
	return fmt.Sprintf("%d %s took %s each (%s to %s, median %s)",
		len(times), what, short(took/time.Duration(len(times))), short(slices.Min(times)), short(slices.Max(times)), short(rig.Median(times)))
}

// cost says how long the parts of a run take. An update of n steps takes overhead + n·step.
type cost struct {
	step, overhead, evaluation time.Duration
	start                      time.Duration // by which the first updates of a run take longer
}

// excess returns by how much some updates took longer than they cost.
func (c cost) excess(updates []span) time.Duration {
	steps, took := total(updates)
	return took - time.Duration(len(updates))*c.overhead - time.Duration(steps)*c.step
}

// fit returns the cost by least squares. If all updates have as many steps, the overhead is counted as a part of these.
func fit(updates, evaluations []span) (c cost) {
	for _, e := range evaluations {
		c.evaluation += e.took / time.Duration(len(evaluations))
	}
	steps, took := total(updates)
	meanSteps, meanTook := float64(steps)/float64(len(updates)), float64(took)/float64(len(updates))
	var covariance, variance float64
	for _, u := range updates {
		d := float64(u.steps) - meanSteps
		covariance, variance = covariance+d*(float64(u.took)-meanTook), variance+d*d
	}
	if variance == 0 {
		c.step = perStep(updates)
		return c
	}
	c.step, c.overhead = time.Duration(covariance/variance), time.Duration(meanTook-covariance/variance*meanSteps)
	return c
}

// schedule is the order of a run's updates and evaluations.
type schedule struct {
	updateSteps func(first uint64) uint64 // of the update that begins with a step
	epochSteps  uint64
}

// run returns how long a run takes until it has done so many steps, in updates and in evaluations.
func (c cost) run(s schedule, steps uint64) (training, evaluating time.Duration) {
	training = c.start
	for at := uint64(0); at < steps; {
		n := s.updateSteps(at)
		training += c.overhead + time.Duration(n)*c.step
		if (at+n)/s.epochSteps > at/s.epochSteps {
			evaluating += c.evaluation
		}
		at += n
	}
	return training, evaluating
}
