package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train/report"
)

func newHistoryCommand(m *Main) *cobra.Command {
	var f tableFlags
	c := &cobra.Command{
		Use:   "history RUN...",
		Short: "Print loss and metrics of each epoch",
		Long: "Print one row per epoch of one or more runs: end time, number of nodes, learning rate, loss and\n" +
			"metrics. Each epoch appears once, even if it was repeated after a failure. The run may still be in\n" +
			"progress. For a search (dlnode tune), print one row per trial, the best first.\n\n" +
			runHelp,
		RunE: func(_ *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return printHistory(m, args, f)
		},
	}
	f.add(c, "print comma-separated values, for spreadsheets and programs", "print a JSON array with an object for each row")
	return c
}

// tableFlags choose the format of a table.
type tableFlags struct{ csv, json bool }

func (f *tableFlags) add(c *cobra.Command, csv, json string) {
	c.Flags().BoolVar(&f.csv, "csv", false, csv)
	c.Flags().BoolVar(&f.json, "json", false, json)
}

func (f *tableFlags) check() error {
	if f.json && f.csv {
		return usage("--json and --csv are mutually exclusive")
	}
	return nil
}

// write writes a table as CSV or JSON.
func (f *tableFlags) write(w io.Writer, t *ui.Table) error {
	if f.json {
		return t.WriteJSON(w)
	}
	return t.WriteCSV(w)
}

func printHistory(m *Main, dirs []string, f tableFlags) error {
	if len(dirs) == 1 {
		s, results, err := locate.LoadSearch(dirs[0])
		if err == nil {
			rows := trialRows(s, results)
			if f.csv || f.json {
				return f.write(m.stdout, trialTable(s, rows))
			}
			return writeTrials(m.stdout, s, rows)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	runs, ended, err := m.readRuns(dirs)
	if err != nil {
		return fmt.Errorf("history: %w", err)
	}
	var epochs []runEpoch
	for i := range runs {
		for _, e := range ended[i] {
			epochs = append(epochs, runEpoch{e, runs[i]})
		}
	}
	if f.csv || f.json {
		return f.write(m.stdout, epochTable(epochs, valueNames(runs), baseNames(runs)))
	}
	for i, r := range runs {
		runs[i] = new(r.Shown())
		if r.PositiveClass != "" {
			m.notef("%s: positive class: %s", r.Name, ui.Clean(r.PositiveClass))
		}
	}
	if len(runs) == 1 && runs[0].Periods != nil {
		m.notef("the val_ scores of each period are from before it was learned (progressive validation)")
		return periodTable(runs[0]).WriteText(m.stdout)
	}
	return summaryTable(runs, ended, valueNames(runs)).WriteText(m.stdout)
}

// runEpoch is an epoch of one of several runs.
type runEpoch struct {
	observe.Ended
	run *observe.Run
}

// periodCells returns the number of the epoch's period, and its earliest and latest time.
func (e runEpoch) periodCells() []any {
	if e.run.Periods == nil {
		return make([]any, 3)
	}
	number := e.run.Periods.Earlier + e.Number
	p, known := e.run.Periods.Period(number)
	return []any{number, cellIf(known, p.From), cellIf(known, p.To)}
}

// periodTable returns the scores of a run's periods, including those of earlier nights, for text output.
func periodTable(r *observe.Run) *ui.Table {
	names := slices.Clone(r.Scalars)
	for _, name := range r.Scalars {
		names = append(names, "val_"+name)
	}
	t := &ui.Table{Columns: append([]string{"period", "time", "rows", "scored"}, names...)}
	for _, p := range r.Periods.Scored {
		values := r.PeriodValues(p)
		isOfPeriod := func(e observe.Epoch) bool { return r.Periods.Earlier+e.Number == p.Number }
		if i := slices.IndexFunc(r.Epochs, isOfPeriod); i >= 0 {
			values = r.Epochs[i].Values
		}
		row := []any{p.Number, diagnose.PeriodTimes(p), p.Rows, p.Samples}
		t.Rows = append(t.Rows, append(row, valuesOf(values, names)...))
	}
	return t
}

// epochTable returns all fields of each epoch, for CSV and JSON. Each row repeats the values of its run's base that have the names in base.
func epochTable(epochs []runEpoch, names, base []string) *ui.Table {
	t := &ui.Table{Columns: append([]string{"run", "epoch", "step", "time", "seconds", "epoch_seconds", "samples", "nodes", "learning_rate"}, names...)}
	for _, name := range base {
		t.Columns = append(t.Columns, "base_"+name)
	}
	hasPeriods := slices.ContainsFunc(epochs, func(e runEpoch) bool { return e.run.Periods != nil })
	if hasPeriods {
		t.Columns = append(t.Columns, "period", "period_from", "period_to")
	}
	for _, e := range epochs {
		var period []any
		if hasPeriods {
			period = e.periodCells()
		}
		timed := !e.Time.IsZero()
		t.Rows = append(t.Rows, slices.Concat([]any{
			e.run.Name, e.Number, e.Step, cellIf(timed, e.Time.UTC().Format(time.RFC3339)), cellIf(timed, toMillis(e.At)),
			cellIf(e.Seconds > 0, toMillis(e.Seconds)), cellIf(e.Samples > 0, e.Samples),
			cellIf(e.World > 0, e.World), float64(e.LR),
		}, valuesOf(e.Values, names), valuesOf(e.run.Base, base), period))
	}
	return t
}

// cellIf returns a value if it is known, and otherwise an empty cell.
func cellIf(known bool, value any) any {
	if !known {
		return nil
	}
	return value
}

// toMillis rounds seconds to milliseconds.
func toMillis(seconds float64) float64 { return math.Round(seconds*1000) / 1000 }

// summaryTable returns the main fields of each epoch, after those of the base, for text output.
func summaryTable(runs []*observe.Run, ended [][]observe.Ended, names []string) *ui.Table {
	first := 1 // column; the name of a single run is left out
	if len(runs) > 1 {
		first = 0
	}
	if len(names) == 0 { // no epoch has ended
		names = baseNames(runs)
	}
	t := &ui.Table{Columns: []string{"run", "epoch", "step", "time", "nodes", "learning_rate"}[first:]}
	tokens := !slices.ContainsFunc(runs, func(r *observe.Run) bool { return !r.Tokens })
	for _, name := range names {
		t.Columns = append(t.Columns, journal.Label(name, tokens))
	}
	for i, r := range runs {
		if r.Base != nil {
			t.Rows = append(t.Rows, append([]any{r.Name, "base", 0, nil, nil, nil}, valuesOf(r.Base, names)...)[first:])
		}
		for j, e := range ended[i] {
			e.Epoch = r.Epochs[j] // as it is shown
			at := cellIf(!e.Time.IsZero(), ui.Span(time.Duration(e.At*float64(time.Second))))
			t.Rows = append(t.Rows, append([]any{r.Name, e.Number, e.Step, at, cellIf(e.World > 0, e.World), float64(e.LR)}, valuesOf(e.Values, names)...)[first:])
		}
	}
	return t
}

// baseNames returns the names of the values that any run has for its base.
func baseNames(runs []*observe.Run) (names []string) {
	for _, r := range runs {
		names = slices.AppendSeq(names, maps.Keys(r.Base))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// valueNames returns the names of loss and metrics of all runs, those of the training first.
func valueNames(runs []*observe.Run) (names []string) {
	for _, prefix := range []string{"", "val_"} {
		for _, r := range runs {
			for _, name := range r.Scalars {
				name = prefix + name
				measured := slices.ContainsFunc(r.Epochs, func(e observe.Epoch) bool { _, ok := e.Values[name]; return ok })
				if measured && !slices.Contains(names, name) {
					names = append(names, name)
				}
			}
		}
	}
	return names
}

// valuesOf returns the values with these names, nil for missing ones.
func valuesOf(values map[string]report.Number, names []string) (cells []any) {
	for _, name := range names {
		v, ok := values[name]
		cells = append(cells, cellIf(ok, float64(v)))
	}
	return cells
}
