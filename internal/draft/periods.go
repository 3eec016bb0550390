package draft

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/job"
)

// This file plans the run on a table with periods. The table grows, so no field depends on where the run ends.

func (d subject) hasPeriods() bool {
	table, ok := d.Spec.(*dataset.CSV)
	return ok && table.Periods != nil
}

// hintsForPeriods turns off the detection of periods if the user asks for several epochs.
func (r Request) hintsForPeriods() (dataset.Hints, error) {
	hints := r.Hints
	switch {
	case r.Settings[Epochs] == "", hints.Periods == "off":
	case hints.Periods == "":
		hints.Periods = "off"
	default:
		const text = "--epochs cannot be combined with --periods, which are each learned once"
		return hints, SettingError{errors.New(text)}
	}
	return hints, nil
}

// periodsAdvice returns a note for a large table that is sorted by time, but can't have periods in its format.
func periodsAdvice(d subject) []string {
	table, ok := d.Spec.(*dataset.CSV)
	if !ok || table.SplitByTime == "" || !isLarge(d) || d.Earlier != nil || parts.AreAt(table.Path) {
		return nil
	}
	const text = "As Parquet files that are sorted or partitioned by %s, this table would be learned in the order of " +
		"time, which usually predicts later rows better, and the job could continue with each day's new part"
	return []string{fmt.Sprintf(text, table.SplitByTime)}
}

// withoutPeriods makes a job train on any samples.
func withoutPeriods(j *job.Job) {
	if table, ok := j.Data.(*dataset.CSV); ok && table.Periods != nil {
		plain := *table
		plain.Periods = nil
		j.Data = &plain
	}
}

// hasOnlyCategories reports whether the IDs of a table with periods are so few that they are all categories.
func hasOnlyCategories(d subject) bool {
	_, _, bins := d.Info.IDs()
	return d.hasPeriods() && bins <= guess.FewestBins
}
