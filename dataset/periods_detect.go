package dataset

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file decides whether the first job for a table of Parquet parts has periods.

const (
	noPeriods = "off" // a value of Hints.Periods

	usualPeriodRows = 100_000
	periodsWanted   = 8 // a small table gets periods of fewer rows, so that it has about so many
	fewestPeriods   = 3 // the last may still grow, and the first is scored by random weights

	// One pass is enough for a table with IDs that has this share of the rows from which a table is read in place.
	rowsPerRowOfIDs = 4
)

func (p *probe) wantsPeriods() bool { return p.Periods != "" && p.Periods != noPeriods }

// detectPeriods returns the guess for a table that is learned in the order of time, or nil. table has no periods.
func (p *probe) detectPeriods(ctx context.Context, rows Table, table *parts.Table) (*Guess, error) {
	large, all := cmp.Or(p.env.inPlaceRows, inPlaceRows), table.Len(split.Train)
	hasSplits := table.Len(split.Test)+table.Len(split.Validation) > 0 || splitColumnIn(table.Columns) != ""
	if !p.wantsPeriods() && (p.Periods == noPeriods || hasSplits || all < large/rowsPerRowOfIDs) {
		return nil, nil
	}
	periods, err := p.findPeriods(ctx, table)
	if periods == nil {
		return nil, err
	}
	t, selected, err := p.surveyPeriods(ctx, rows, periods, all)
	if err != nil {
		return nil, err
	}
	isLarge := selected >= large || t.HasManyIDs && selected >= large/rowsPerRowOfIDs
	if t.OnlyText || t.Images != nil || !isLarge && !p.wantsPeriods() {
		return nil, nil
	}
	g := t.csvGuess()
	spec := g.Spec.(*CSV)
	spec.InPlace, spec.Periods, spec.Missing = true, periods, "median" // later rows may lack values
	g.sampled = p.env.sampled
	const order = "The table is learned in the order of %s, one period at a time (--periods off shuffles all rows)"
	const nights = "When the table has new parts, the same command continues with them"
	g.Notes = append([]string{fmt.Sprintf(order, diag.List(periods.By)), nights}, g.Notes...)
	return g, nil
}

// findPeriods returns the periods of the first candidate that orders a table, or nil. If the user has named the time,
// it fails instead.
func (p *probe) findPeriods(ctx context.Context, table *parts.Table) (*Periods, error) {
	candidates, err := p.timeCandidates(ctx, table)
	if err != nil {
		return nil, err
	}
	rows := int(min(usualPeriodRows, max(1, twoDigitsOf(table.Len(split.Train)/periodsWanted))))
	for _, by := range candidates {
		line, err := table.Timeline(ctx, parts.Cut{By: by, Rows: rows}, p.wantsPeriods())
		if err != nil {
			return nil, err
		}
		obstacle := obstacleTo(line, table.Len(split.Train))
		switch {
		case obstacle == "":
			return &Periods{By: by, Rows: rows, FitUntil: string(line.LastClosed)}, nil
		case p.wantsPeriods():
			return nil, fmt.Errorf("periods: %s cannot be cut by %s: %s", p.path, diag.List(by), obstacle)
		case line.Periods > 1: // a column whose row groups all begin together is no time of the rows
			p.note("The table is not cut into periods by %s: %s", diag.List(by), obstacle)
		}
	}
	return nil, nil
}

// twoDigitsOf rounds a number down to two significant digits.
func twoDigitsOf(n int) int {
	unit := 1
	for n/unit >= 100 {
		unit *= 10
	}
	return n / unit * unit
}

// timeCandidates returns the time that the user has named, or else those that the table may have.
func (p *probe) timeCandidates(ctx context.Context, table *parts.Table) ([][]string, error) {
	if !p.wantsPeriods() {
		return table.TimeCandidates(ctx)
	}
	by := columnList(p.Periods, table.Columns)
	for i, name := range by {
		at := match.Column(table.Columns, name)
		if at < 0 {
			const text = "periods: %s has no column or partition %q (want one of %s, or off)"
			return nil, fmt.Errorf(text, p.path, name, strings.Join(table.Columns, ", "))
		}
		by[i] = table.Columns[at]
	}
	if calendar := table.Calendar(); slices.Index(calendar, by[0]) > 0 {
		const text = "periods: the values of %s repeat in each %s (use %s)"
		larger := calendar[slices.Index(calendar, by[0])-1]
		return nil, fmt.Errorf(text, by[0], larger, advice.Flag("periods", strings.Join(calendar, ",")))
	}
	return [][]string{by}, nil
}

// obstacleTo says why a table of some rows cannot be learned in the periods of a timeline, or returns "".
func obstacleTo(line parts.Timeline, rows int) string {
	const mostUndated, mostOverlapping = 10, 4 // one of so many rows
	switch {
	case rows-line.Rows > rows/mostUndated:
		const text = "%d of its %d rows have no such time (it must be an integer or a date that " +
			"begins with the year)"
		return fmt.Sprintf(text, rows-line.Rows, rows)
	case line.Periods < fewestPeriods:
		const text = "it forms only %d of the %d periods that are needed, and a day is not divided " +
			"(sort or partition it by time, or wait for more days)"
		return fmt.Sprintf(text, line.Periods, fewestPeriods)
	case line.Overlapping > rows/mostOverlapping:
		return "the times of its row groups overlap (sort or partition it by time)"
	}
	return ""
}

// surveyPeriods guesses the task from the periods that are fitted, and estimates how many of all rows where selects.
// It also sets periods.Since, which the footers alone do not show.
func (p *probe) surveyPeriods(ctx context.Context, rows Table, periods *Periods, all int) (*labeledRows, int, error) {
	o, err := rows.partsOptions(p.env, p.Target)
	if err != nil {
		return nil, 0, err
	}
	if o.Cut, err = periods.cut(); err != nil {
		return nil, 0, err
	}
	table, err := parts.Open(ctx, o)
	if err == nil {
		table, err = table.ForFit(ctx)
	}
	if err != nil {
		return nil, 0, err
	}
	periods.Since = string(table.Beginning())
	t, selected, err := p.surveyParts(ctx, rows, table, guess.Known{Periods: periods.By})
	return t, int(float64(selected) / float64(table.Len(split.Train)) * float64(all)), err
}
