package agent

import (
	"cmp"
	"math"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

const slowAttempt = time.Second // progress within shorter attempts would only flicker

// activity holds what report.Activity is derived from. The loop owns it.
type activity struct {
	forecast  speedup.Forecast
	attempt   *step.Attempt // the latest one that a report has seen
	since     time.Time     // when it was first seen
	later     bool          // it is not the first one
	slow      bool          // the one before it took slowAttempt or longer
	heartbeat time.Time     // of the last progress record
	standby   bool          // the node was on standby at the last report
	share     float64       // this node's fraction of the units of work in the last update
	measured  time.Time     // when its speed was last announced
}

// activity returns what the node is doing and how long the run will take. world is the size of its view.
func (a *agent) activity(now time.Time, world int) (r report.Activity) {
	if attempt, part := a.engine.Progress(); world > 0 && attempt != nil && attempt.ValidatesBase() && a.host.Node().State().Transition == 0 {
		r.Doing, r.Part = journal.ValidatingBase, part
		a.report.activity.forecast = speedup.Forecast{} // the time does not count for the ETA
	} else {
		r = a.forecast(now, world)
	}
	r.Part, r.Left = math.Round(1000*r.Part)/1000, math.Ceil(10*r.Left)/10
	a.recordActivity(now, world, r)
	return r
}

// recordActivity writes a progress record to the journal, if one is due. On standby, these are a node's only regular sign of life.
func (a *agent) recordActivity(now time.Time, world int, r report.Activity) {
	c, n := &a.report.activity, a.host.Node()
	entered := n.OnStandby() && !c.standby
	c.heartbeat, c.standby = cmp.Or(c.heartbeat, now), n.OnStandby()
	due := (world > 0 || c.standby) && now.Sub(c.heartbeat) >= journal.ProgressInterval
	if !due && !entered {
		return
	}
	c.heartbeat = now
	record := journal.Record{T: "progress", Time: now, Transition: n.State().Transition, Step: n.State().Step}
	if c.standby {
		record.Text = journal.OnStandby
	} else {
		record.Activity = new(r)
	}
	a.report.journal.Write(record)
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
		c.later = c.attempt != nil
		c.attempt, c.since, c.slow = attempt, now, c.attempt != nil && now.Sub(c.since) >= slowAttempt
	}
	running := world > 0 && attempt != nil && attempt.Transition == s.Transition
	if !running {
		part = 0
	}
	p := workLeft(a.task, s, part)
	p.At, p.Version = now, s.Transition
	filling := a.fillsCache(s)
	if !n.Copying() && !filling && !n.AwaitsRetry() { // these times say nothing about later steps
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
	case filling:
		r.Doing = "reading the data"
	case a.hashing:
		r.Doing = "hashing the saved model"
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

// fillsCache reports whether the node is loading more row groups than it will later, so that the time says nothing
// about later steps. Without windows, the first steps load all of its shards. With them, the first loads two of each.
func (a *agent) fillsCache(s *step.State) bool {
	shards := a.task.Plan.Shards
	inWindows := shards != nil && (shards.Window > 0 || a.task.HasPeriods()) && a.report.activity.later
	return !inWindows && s.Next == step.Update && a.task.Supply.Cache.Activity().Loading
}

// workLeft returns the samples that remain after a part of the next state change, unless the run stops early.
func workLeft(t *step.Task, s *step.State, part float64) (p speedup.Point) {
	if s.Next != step.Update && s.Next != step.Evaluate && s.Next != step.Pause {
		return p
	}
	if t.HasPeriods() {
		return periodsLeft(t, s, part)
	}
	if t.Feed.Training { // it assumes batches of the usual size
		_, steps := step.Progress(t, s)
		p.Update, p.Validating = float64(t.Plan.Global), s.Next == step.Evaluate
		p.Train = float64(steps-s.Step) * p.Update
		p.Update *= float64(step.UpdateSteps(t, s.Step))
		p.Validation = float64((t.Job.Epochs - len(step.CompleteEpochs(s))) * t.EvalPlan.N)
		return p
	}
	perEpoch, steps, n := t.StepsPerEpoch(), step.UpdateSteps(t, s.Step), uint64(t.Plan.N)
	perPass := uint64(t.Plan.StepsPerEpoch()) // differs with steps_per_epoch
	samplesBefore := func(at uint64) float64 { return float64(at/perPass*n + at%perPass*uint64(t.Plan.Global)) }
	p.Update, p.Validating = samplesBefore(s.Step+steps)-samplesBefore(s.Step), s.Next == step.Evaluate
	p.Train = samplesBefore(t.TotalSteps()) - samplesBefore(s.Step)
	evaluations := math.Ceil(float64(t.Job.Epochs-len(step.CompleteEpochs(s))) / float64(max(1, steps/perEpoch))) // a round has only one
	p.Validation = evaluations * float64(t.EvalPlan.N)
	if p.Validating {
		p.Validation -= float64(part * float64(t.EvalPlan.N))
	} else {
		p.Train -= float64(part * p.Update)
	}
	return p
}

// periodsLeft is workLeft for a task with periods.
func periodsLeft(t *step.Task, s *step.State, part float64) speedup.Point {
	done, _ := t.Plan.StepRange(s.Step)
	p := speedup.Point{Update: float64(t.Plan.Count(s.Step)), Train: float64(t.Plan.N - done)}
	scored := func(period shard.Period) float64 { return float64(min(period.Samples.Len(), t.EvalPlan.N)) }
	current := t.Plan.PeriodOf(s.Step)
	for _, later := range t.Plan.Periods()[current.Index+1:] {
		p.Validation += scored(later)
	}
	if p.Validating = s.Next == step.Evaluate; p.Validating {
		p.Validation += float64((1 - part) * scored(current))
	} else {
		p.Train -= float64(part * p.Update)
	}
	return p
}
