package step

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/train/report"
)

func (*programTrainer) carriedLen(a *Attempt) int {
	if !a.program.hasSamples() {
		return 0
	}
	return a.program.step.CarriedLen()
}

// apply runs the update of an attempt's step, and sets vd.Metrics to its logs. A commit cannot fail, so an error
// becomes a part of the state, and ends the run in the next attempt.
func (p *programTrainer) apply(s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	if s.updater == nil {
		s.updater = &traced.Updater{}
	}
	start := a.program.start
	start.State = s.ofProgram() // the attempt may have been computed on a copy
	outcome := traced.Outcome{Gradient: mean.Dense, Trailers: vd.trailers, Carried: mean.Carried}
	logs, err := s.updater.Update(a.program.step, start, outcome, parallel)
	if err != nil {
		s.Failure = fmt.Sprintf("step %d: %v", s.Step, err)
		logs = slices.Repeat([]float64{math.NaN()}, len(p.Scalars))
	}
	vd.Metrics = logs
}

// update applies a train step. Its logs are already those of the epoch so far.
func (p *programTrainer) update(_ *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	p.apply(s, a, vd, mean, parallel)
	for i, log := range vd.Metrics {
		s.Running[i] = report.Number(log)
	}
}

// test applies a test step. Its logs are already those of the validation so far.
func (p *programTrainer) test(
	_ *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor,
) *Evaluation {
	if a.program.hasSamples() { // otherwise the validation is left out
		p.apply(s, a, vd, mean, parallel)
	}
	return &Evaluation{Scalars: vd.Metrics}
}

func (*programTrainer) epochMeans(_ *Task, s *State) []report.Number { return slices.Clone(s.Running) }
