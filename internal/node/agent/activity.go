package agent

import (
	"cmp"
	"math"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/train/report"
)

const (
	slowAttempt       = time.Second     // progress within shorter attempts would only flicker
	heartbeatInterval = 5 * time.Second // between two progress records in the journal
)

// activity holds what report.Activity is derived from. The loop owns it.
type activity struct {
	forecast  speedup.Forecast
	attempt   *step.Attempt // the latest one that a report has seen
	since     time.Time     // when it was first seen
	slow      bool          // the one before it took slowAttempt or longer
	heartbeat time.Time     // of the last progress record
	share     float64       // this node's fraction of the units of work in the last update
	measured  time.Time     // when its speed was last announced
}

// activity returns what the node is doing and how long the run will take. world is the size of its view.
func (a *agent) activity(now time.Time, world int) (r report.Activity) {
	c, s := &a.report.activity, a.host.Node().State()
	if a.base.running {
		r.Doing, r.Part = journal.ValidatingBase, float64(a.base.samples.Load())/float64(a.task.EvalPlan.N)
	} else {
		r = a.forecast(now, world)
	}
	r.Part, r.Left = math.Round(1000*r.Part)/1000, math.Ceil(10*r.Left)/10
	if c.heartbeat = cmp.Or(c.heartbeat, now); world > 0 && now.Sub(c.heartbeat) >= heartbeatInterval {
		c.heartbeat = now
		a.report.journal.Write(journal.Record{T: "progress", Time: now, Transition: s.Transition, Step: s.Step, Activity: new(r)})
	}
	return r
}

// forecast updates the forecast with the progress of the engine, and returns the activity that follows from both.
func (a *agent) forecast(now time.Time, world int) report.Activity {
	c, n := &a.report.activity, a.host.Node()
	s := n.State()
	if b := a.task.Backbone; b != nil && c.forecast.Features == 0 {
		c.forecast.Features, c.forecast.Spill = float64(a.task.Plan.N+a.task.EvalPlan.N), b.Spill()
	}
	attempt, part := a.engine.Progress()
	if attempt != c.attempt {
		c.attempt, c.since, c.slow = attempt, now, c.attempt != nil && now.Sub(c.since) >= slowAttempt
	}
	running := world > 0 && attempt != nil && attempt.Transition == s.Transition
	switch {
	case !running:
		part = 0
	case computedTwice(a.task, s, s.Next):
		part = (float64(min(attempt.Retries, 1)) + part) / 2
	case a.task.Backbone != nil && attempt.Retries > 0:
		part = 1
	}
	p := workLeft(a.task, s, part)
	p.At = now
	if !n.Copying() {
		p.Nodes = world
	}
	p.Busy, p.Backbone = a.engine.BackboneTime()
	c.forecast.Observe(p)

	r := report.Activity{Left: c.forecast.Left(), Rate: c.forecast.Rate()}
	switch copied, copying := n.Copied(); {
	case n.OnStandby(): // it sees only occasional states
		for _, f := range n.Views().Peers() {
			r.Rate += float64(f.Speed)
		}
		if r.Rate > 0 {
			r.Left = p.Train / r.Rate
		}
	case copying:
		r.Doing, r.Part = "copying the state", copied
	case s.Next == step.Done && n.Saving():
		r.Doing = "saving the model"
	case !running || !c.slow && now.Sub(c.since) < slowAttempt:
	case s.Next == step.Update:
		r.Doing, r.Part = report.Training, part
	case s.Next == step.Evaluate:
		r.Doing, r.Part = "validating", part
	}
	return r
}

// computedTwice reports whether the next state change of a kind is the first of a run that spends an attempt on finding the scales of the
// fixed-point sums. With a backbone the second attempt is left out, since it finds its features in the cache.
func computedTwice(t *step.Task, s *step.State, k step.Kind) bool {
	first := k == step.Update && s.Step == 0 || k == step.Evaluate && len(step.CompleteEpochs(s)) == 0
	return first && t.Backbone == nil && !step.GuessesExponents(t)
}

// workLeft returns the samples that remain after a part of the next state change, unless the run stops early.
func workLeft(t *step.Task, s *step.State, part float64) (p speedup.Point) {
	if s.Next != step.Update && s.Next != step.Evaluate {
		return p
	}
	perEpoch, steps, n := t.StepsPerEpoch(), step.UpdateSteps(t, s.Step), uint64(t.Plan.N)
	samplesBefore := func(at uint64) float64 { return float64(at/perEpoch*n + at%perEpoch*uint64(t.Plan.Global)) }
	p.Update, p.Validating = samplesBefore(s.Step+steps)-samplesBefore(s.Step), s.Next == step.Evaluate
	p.Train = samplesBefore(t.TotalSteps()) - samplesBefore(s.Step)
	evaluations := math.Ceil(float64(t.Job.Epochs-len(step.CompleteEpochs(s))) / float64(max(1, steps/perEpoch))) // a round has only one
	p.Validation = evaluations * float64(t.EvalPlan.N)
	count := func(k step.Kind, left *float64, samples float64) {
		if computedTwice(t, s, k) {
			*left, samples = *left+samples, 2*samples
		}
		if s.Next == k {
			*left -= float64(part * samples)
		}
	}
	count(step.Update, &p.Train, p.Update)
	count(step.Evaluate, &p.Validation, float64(t.EvalPlan.N))
	return p
}
