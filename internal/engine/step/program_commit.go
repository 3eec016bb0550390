package step

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/train/report"
)

func (*programTrainer) carriedLen(a *Attempt) int {
	if !a.program.hasSamples() {
		return 0
	}
	return a.program.step.CarriedLen()
}

// apply runs the update of an attempt's step, and gives the verdict its logs. A commit cannot fail, so an error
// becomes a part of the state, and ends the run in the next attempt. A failure of the device ends only
// this node, since the state is then lost.
func (p *programTrainer) apply(s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	logs, err := s.updateProgram(a, vd, mean, parallel)
	if _, isOfDevice := errors.AsType[*device.Failure](err); isOfDevice {
		s.loss = err
	}
	if err != nil {
		s.Failure = fmt.Sprintf("step %d: %v", s.Step, err)
		logs.Scalars = slices.Repeat([]float64{math.NaN()}, len(p.Scalars))
	}
	vd.Metrics, vd.Results = logs.Scalars, logs.Results
}

// updateProgram updates the variables where they are: on a device, or in the vectors.
func (s *State) updateProgram(a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) (traced.Logs, error) {
	start := a.program.start
	start.State = s.ofProgram() // the attempt may have been computed on a copy
	outcome := traced.Outcome{Gradient: mean.Dense, Trailers: vd.trailers, Carried: mean.Carried}
	logs, err := s.resident.Update(a.program.step, start, outcome, mean.fetch != nil)
	if !errors.Is(err, traced.ErrNotHeld) {
		return logs, err
	}
	if mean, err = mean.OnHost(); err != nil {
		return traced.Logs{}, err
	}
	if s.updater == nil {
		s.updater = &traced.Updater{}
	}
	outcome.Carried = mean.Carried
	return s.updater.Update(a.program.step, start, outcome, parallel)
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
