package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/observe"
)

func newHistoryCommand(m *Main) *cobra.Command {
	var f tableFlags
	c := &cobra.Command{
		Use:   "history RUN...",
		Short: "Print loss and metrics of each epoch",
		Long: "Print one row per epoch of one or more runs: end time, number of nodes, learning rate, loss and\n" +
			"metrics. Each epoch appears once, even if it was repeated after a failure. The run may still be in\n" +
			"progress. For a search (dlnode tune), print one row per trial, the best first.\n" +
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
	runs, histories, err := m.readRuns(dirs)
	if err != nil {
		return fmt.Errorf("history: %w", err)
	}
	var epochs []runEpoch
	for i, h := range histories {
		for _, e := range h.Epochs() {
			epochs = append(epochs, runEpoch{e, runs[i].Name})
		}
	}
	names := valueNames(runs)
	if f.csv || f.json {
		return f.write(m.stdout, epochTable(epochs, names))
	}
	for _, r := range runs {
		if r.PositiveClass != "" {
			m.notef("%s: positive class: %s", r.Name, ui.Clean(r.PositiveClass))
		}
	}
	return summaryTable(epochs, names, len(runs) > 1).WriteText(m.stdout)
}

// runEpoch is an epoch of one of several runs.
type runEpoch struct {
	observe.Ended
	run string
}

// epochTable returns all fields of each epoch, for CSV and JSON.
func epochTable(epochs []runEpoch, names []string) *ui.Table {
	t := &ui.Table{Columns: append([]string{"run", "epoch", "step", "time", "seconds", "epoch_seconds", "samples", "nodes", "learning_rate"}, names...)}
	for _, e := range epochs {
		timed := !e.Time.IsZero()
		t.Rows = append(t.Rows, append([]any{
			e.run, e.Number, e.Step, cellIf(timed, e.Time.UTC().Format(time.RFC3339)), cellIf(timed, toMillis(e.At)),
			cellIf(e.Seconds > 0, toMillis(e.Seconds)), e.Samples, cellIf(e.World > 0, e.World), float64(e.LR),
		}, valuesOf(e.Epoch, names)...))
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

// summaryTable returns the main fields of each epoch, for text output.
func summaryTable(epochs []runEpoch, names []string, several bool) *ui.Table {
	first := 1 // column; the name of a single run is left out
	if several {
		first = 0
	}
	t := &ui.Table{Columns: append([]string{"run", "epoch", "step", "time", "nodes", "learning_rate"}, names...)[first:]}
	for _, e := range epochs {
		at := cellIf(!e.Time.IsZero(), ui.Span(time.Duration(e.At*float64(time.Second))))
		t.Rows = append(t.Rows, append([]any{e.run, e.Number, e.Step, at, cellIf(e.World > 0, e.World), float64(e.LR)}, valuesOf(e.Epoch, names)...)[first:])
	}
	return t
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

// valuesOf returns the values of an epoch with these names, nil for missing ones.
func valuesOf(e observe.Epoch, names []string) (cells []any) {
	for _, name := range names {
		v, ok := e.Values[name]
		cells = append(cells, cellIf(ok, float64(v)))
	}
	return cells
}
