package step

import (
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Keras' callbacks EarlyStopping and ReduceLROnPlateau are part of the state here, so that all nodes make the same decisions.

// stopping is the state of early stopping.
type stopping struct {
	Best      report.Number `json:"best"`          // value of the monitored metric in the best epoch
	BestEpoch int           `json:"best_epoch"`    // 1-based; 0 if there is none yet
	Wait      int           `json:"wait"`          // epochs without improvement
	Stopped   int           `json:"stopped_epoch"` // the epoch after which training stopped early, or 0
}

// plateau is the state of reduce_on_plateau, which lowers the learning rate when a metric stops improving.
type plateau struct {
	Best     report.Number `json:"best"`
	Epoch    int           `json:"best_epoch"` // 1-based; 0 if there is none yet
	Wait     int           `json:"wait"`       // epochs without improvement
	Cooldown int           `json:"cooldown"`   // epochs left after a reduction in which Wait doesn't grow
	Count    int           `json:"reductions"` // so far
}

// decideNext sets the next state change after an epoch.
func (t *Task) decideNext(s *State) {
	if r := t.Job.ReduceOnPlateau; r != nil {
		t.observeLast(s.History, r.Monitor, func(value report.Number, epoch int) bool {
			return s.Plateau.observe(r, t.comparison(), value, epoch)
		})
	}
	if es := t.Job.EarlyStopping; es != nil {
		improved := t.observeStopping(&s.Stopping, s.History)
		if es.RestoreBest && (improved || !s.HasBest && t.baseIsBest(s)) {
			t.keepBest(s)
		}
	}
	t.endOrContinue(s)
}

// keepBest records the current weights as the best ones, unless the base is better.
func (t *Task) keepBest(s *State) {
	s.refresh()
	best := s.params
	if s.BaseIsBest = t.baseIsBest(s); s.BaseIsBest {
		best = t.initial().params
	}
	s.best = append(s.best[:0], best...)
	s.HasBest = true
}

// observeLast passes the monitored metric of the last epoch to observe. It repeats that for each earlier epoch of the same round, so that
// these count against the patience, until observe acts on the value. It reports whether observe acted.
func (t *Task) observeLast(history []report.Epoch, monitor string, observe func(value report.Number, epoch int) (acted bool)) bool {
	value := t.Monitored(history[len(history)-1], monitor)
	if value != value { // it may enter the state, and the bits of a computed NaN depend on the processor
		value = report.Number(math.NaN())
	}
	for range 1 + len(EpochsWithin(history)) {
		if observe(value, len(history)) {
			return true
		}
	}
	return false
}

// observeStopping is observeLast for early stopping, which the job must have.
func (t *Task) observeStopping(p *stopping, history []report.Epoch) (best bool) {
	es := t.Job.EarlyStopping
	return t.observeLast(history, es.Monitor, func(value report.Number, epoch int) bool {
		return p.observe(es, t.comparison(), value, epoch)
	})
}

// endOrContinue decides whether the run ends with the last epoch of the history.
func (t *Task) endOrContinue(s *State) {
	last := len(s.History) >= t.Epochs()
	if !last && s.Stopping.exhausted(t.Job.EarlyStopping, len(s.History)) {
		s.Stopping.Stopped = len(s.History)
		last = true
	}
	switch {
	case !last && t.HasPeriods():
		s.setNext(Evaluate)
	case !last:
		s.setNext(Update)
	case s.SavedEpoch() != len(s.History):
		s.setNext(Restore)
	default:
		s.setNext(Finish)
	}
}

// observe records the metric of an epoch, and reports whether the epoch is the best so far.
func (p *stopping) observe(es *job.EarlyStopping, better comparison, value report.Number, epoch int) bool {
	if epoch <= es.StartFromEpoch {
		return false
	}
	p.Wait++
	if !better(value, p.Best, p.BestEpoch == 0, es.MinDelta, es.Maximizes()) {
		return false
	}
	p.Best, p.BestEpoch = value, epoch
	if es.Baseline == nil || better(value, report.Number(*es.Baseline), false, es.MinDelta, es.Maximizes()) {
		p.Wait = 0
	}
	return true
}

// exhausted reports whether the patience has run out after an epoch, which it never has after the best one.
// es is nil for a job without early stopping.
func (p *stopping) exhausted(es *job.EarlyStopping, epoch int) bool {
	return es != nil && p.Wait >= max(1, es.Patience) && epoch != p.BestEpoch
}

// observe records the metric of an epoch, and reports whether the epoch is the best so far or reduces the learning rate.
func (p *plateau) observe(r *job.ReduceOnPlateau, better comparison, value report.Number, epoch int) bool {
	if p.Cooldown > 0 {
		p.Cooldown--
		p.Wait = 0
	}
	switch {
	case better(value, p.Best, p.Epoch == 0, r.MinDelta, r.Maximizes()):
		p.Best, p.Epoch, p.Wait = value, epoch, 0
		return true
	case p.Cooldown > 0:
	case p.Wait+1 < r.Patience:
		p.Wait++
	default:
		p.Count, p.Cooldown, p.Wait = p.Count+1, r.Cooldown, 0
		return true
	}
	return false
}

// comparison reports whether value is better than best by more than minDelta. first says that there is no best yet.
type comparison func(value, best report.Number, first bool, minDelta float64, maximize bool) bool

func (t *Task) comparison() comparison {
	if t.Job.FollowsKeras() {
		return improvesInKeras
	}
	return improves
}

// improvesInKeras compares in float32. Even NaN improves as the first value, and no later value is then better.
func improvesInKeras(value, best report.Number, first bool, minDelta float64, maximize bool) bool {
	if !maximize {
		value, best = -value, -best
	}
	return first || float32(float64(float32(value))-minDelta) > float32(best)
}

// improves is the default comparison. The first value always improves, unless it is NaN.
func improves(value, best report.Number, first bool, minDelta float64, maximize bool) bool {
	switch {
	case first:
		return value == value
	case maximize:
		return float64(value) > float64(best)+minDelta
	}
	return float64(value) < float64(best)-minDelta
}

// rate returns the learning rate of a step: that of the schedule or of the feed, with the reductions so far. It is NaN
// if the job has none.
func (t *Task) rate(s *State, step uint64) float64 {
	if t.LacksRate {
		return math.NaN()
	}
	if s.Feed.Rate != nil {
		return t.reducedRate(s, *s.Feed.Rate)
	}
	return t.reducedRate(s, t.RateOf(t.Optimizer, step))
}

// reducedRate applies the reductions of reduce_on_plateau to the learning rate of a schedule.
func (t *Task) reducedRate(s *State, rate float64) float64 {
	for range s.Plateau.Count {
		rate = min(rate, max(float64(rate*t.Job.ReduceOnPlateau.Factor), t.Job.ReduceOnPlateau.MinLR))
	}
	return rate
}

// LearningRate returns the learning rate of the last step or, before training, of the first.
func LearningRate(t *Task, s *State) float64 { return t.rate(s, max(s.Step, 1)-1) }

// Monitored returns the named metric ("loss", "val_accuracy", ...) of an epoch, or NaN if the epoch doesn't have it.
func (t *Task) Monitored(e report.Epoch, name string) report.Number {
	values := e.Train
	if val, ok := strings.CutPrefix(name, "val_"); ok {
		values, name = e.Validation, val
	}
	if i := task.ScalarIndex(t.scalarNames, name); i >= 0 && i < len(values) {
		return values[i]
	}
	return report.Number(math.NaN())
}
