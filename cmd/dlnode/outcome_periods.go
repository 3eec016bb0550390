package main

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/train/report"
)

// printPeriods prints the scores of a run's latest periods, at most so many, and then the final scores. scalars has the
// names of the scores. weighted says that the rows have sample weights.
func printPeriods(out *printer, all []report.Period, scalars []string, most int, weighted bool) {
	note := "The loss uses the sample weights, and the metrics ignore them."
	if len(all) > 0 && all[len(all)-1].WeightedScores != nil {
		all, note = diagnose.WeightedPeriods(all), "All scores use the sample weights."
	}
	last, means := diagnose.LastPeriods(all)
	if last == nil {
		return
	}
	out.printf("\nProgressive validation: each period was scored before it was learned.\n")
	t := table{{"PERIOD", "TIME", "ROWS", "SCORED"}}
	for _, name := range scalars {
		t[0] = append(t[0], name)
	}
	add := func(scores []report.Number, row ...any) {
		for _, x := range scores {
			row = append(row, metricText("%.4f", x))
		}
		t.add(row...)
	}
	for _, p := range all[max(0, len(all)-max(most, len(last))):] {
		add(p.Scores, p.Number, diagnose.PeriodTimes(p), p.Rows, p.Samples)
	}
	rows, samples := 0, uint64(0)
	for _, p := range last {
		rows, samples = rows+p.Rows, samples+p.Samples
	}
	which := "the last period"
	if len(last) > 1 {
		which = fmt.Sprintf("the last %d periods", len(last))
	}
	add(means, "final", which, rows, samples)
	out.table(t)
	if weighted {
		out.lines(note)
	}
}

func namesOf(values []report.Value) (names []string) {
	for _, v := range values {
		names = append(names, v.Name)
	}
	return names
}
