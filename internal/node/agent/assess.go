package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/train/report"
)

// assessTimeout limits the assessment of the final model, which usually takes less than a second.
const assessTimeout = time.Minute

// startAssessment assesses the model of a finished run in the background, once, and writes the result to the log and
// the journal. The state no longer changes. A node that lacks some of the data makes no assessment, since the nodes
// that have the data may have exited.
func (a *agent) startAssessment(ctx context.Context) {
	if a.assessed != nil {
		return
	}
	a.assessed = make(chan *report.Assessment, 1)
	if a.cfg.NoScores {
		close(a.assessed)
		return
	}
	s := a.host.Node().State()
	a.retireEngine()
	hasData := a.task.HasPeriods() || a.hasSourceOrCopy() && !a.leavesAssessmentToOthers()
	go func() {
		defer close(a.assessed)
		if !hasData {
			return
		}
		r := a.assess(ctx, s)
		if ctx.Err() != nil {
			return
		}
		if s.Skipped > 0 && checkSkipped(s) == nil { // the error has the same text
			r.Warnings = append(r.Warnings, skippedText(s))
		}
		a.report.parent.queue.post(func() { LogAssessment(a.log, r) }) // after the progress that is still queued
		a.report.journal.Write(journal.Record{T: "assessment", Time: time.Now(), Transition: s.Transition, Step: s.Step, Assessment: r})
		a.assessed <- r
		a.queue.post(a.offerIdleCores) // not earlier, since the assessment uses them and their memory
	}()
}

// assess assesses the model of a final state. The scores of periods are in the state, so they need no data.
func (a *agent) assess(ctx context.Context, s *step.State) *report.Assessment {
	if t := a.task; t.HasPeriods() {
		first := t.Night().First + 1
		warnings := diagnose.PeriodWarnings(s.Periods, first, t.Scalars(), t.Supply.Unselected)
		return &report.Assessment{Warnings: warnings}
	}
	model := a.task.Subject(s)
	if model == nil {
		return &report.Assessment{}
	}
	limited, cancel := context.WithTimeout(ctx, assessTimeout)
	defer cancel()
	model.Answered = a.cfg.Scoring != nil && a.task.Validation != nil
	return diagnose.Assess(limited, *model)
}

// assessment returns the result of startAssessment, or nil if there is none.
func (a *agent) assessment(ctx context.Context) *report.Assessment {
	a.startAssessment(ctx)
	select {
	case r := <-a.assessed:
		return r
	case <-time.After(assessTimeout + time.Second): // a read hangs
		return nil
	}
}

// checkSkipped returns an error if a finished run has skipped most of its steps.
func checkSkipped(s *step.State) error {
	if 2*s.Skipped <= s.Step {
		return nil
	}
	return &step.FatalError{Err: errors.New(skippedText(s))}
}

func skippedText(s *step.State) string {
	return fmt.Sprintf("%d of %d steps were skipped because the gradient was not finite; lower the learning rate", s.Skipped, s.Step)
}

// LogAssessment logs the comparisons and the warnings of an assessment.
func LogAssessment(log *slog.Logger, r *report.Assessment) {
	for _, c := range diagnose.Unmentioned(r) {
		if c.Metric != recipe.EndProbability { // a warning reports it if it is low
			log.Info("saved model: " + c.String())
		}
	}
	for _, w := range r.Warnings {
		log.Warn(w, "event", "assessment")
	}
	for _, note := range r.Notes {
		log.Info(note)
	}
}
