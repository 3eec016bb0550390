package observe

import (
	"slices"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Periods holds the progressive validation of a run that learns a table in the order of time. Each epoch of such a run
// is a period, which was scored before it was learned.
type Periods struct {
	Earlier int `json:"earlier"` // the number of periods before the first epoch; earlier runs have learned them

	// Scored lists the latest periods, including those of earlier runs. Their scores are in the order of Run.Scalars.
	Scored []report.Period `json:"scored"`

	// Final has the mean scores of the last FinalPeriods periods, such as "val_loss". It is nil until a trained model
	// has been scored.
	Final        map[string]train.Number `json:"final,omitempty"`
	FinalPeriods int                     `json:"final_periods,omitempty"`
}

// maxPeriods limits Periods.Scored, which the live page receives again after each period.
const maxPeriods = 1000

// With returns p with further scored periods, whose scores have the names in scalars.
func (p Periods) With(scored []report.Period, scalars []string) *Periods {
	all := journal.MergePeriods(p.Scored, scored)
	last, means := diagnose.LastPeriods(all)
	out := &Periods{Earlier: p.Earlier, Scored: all[max(0, len(all)-maxPeriods):], FinalPeriods: len(last)}
	if last != nil {
		out.Final = validationValues(scalars, means)
	}
	return out
}

// validationValues names the scores of a period, as in Epoch.Values.
func validationValues(scalars []string, scores []train.Number) map[string]train.Number {
	return byName(journal.EpochValues(scalars, train.Epoch{Validation: scores[:min(len(scores), len(scalars))]}))
}

// PeriodValues returns the scores of a period of the run, with names as in Epoch.Values.
func (r *Run) PeriodValues(p report.Period) map[string]train.Number {
	return validationValues(r.Scalars, p.Scores)
}

// Period returns the scored period with a number, and whether it is known.
func (p *Periods) Period(number int) (report.Period, bool) {
	i := slices.IndexFunc(p.Scored, func(s report.Period) bool { return s.Number == number })
	if i < 0 {
		return report.Period{}, false
	}
	return p.Scored[i], true
}

// addPeriods adds the scores of periods from a journal.
func (m *merged) addPeriods(scored []report.Period) {
	all := journal.MergePeriods(m.scored, scored)
	m.scored = all[max(0, len(all)-maxPeriods):]
}

// periods returns Run.Periods.
func (m *merged) periods() *Periods {
	night := m.start.Night
	if night == nil {
		return nil
	}
	return Periods{Earlier: night.Earlier}.With(m.scored, night.Scalars)
}

// scalars returns Run.Scalars.
func (m *merged) scalars() []string {
	if night := m.start.Night; night != nil {
		return night.Scalars
	}
	return m.epochs.scalars()
}
