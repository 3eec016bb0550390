package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/rundir"
)

func newPlotCommand(m *Main) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use:   "plot RUN...",
		Short: "Plot the learning curves of runs",
		Long: "Plot one or more runs in one figure, from their journals: loss, metrics and learning rate by\n" +
			"epoch; throughput and number of nodes by time, with the nodes that were lost, joined or left.\n" +
			"Pauses between two starts of a run are not shown. The run may still be in progress.\n" +
			"For a search (dlnode tune): its trials and the effect of each parameter.\n\n" +
			runHelp,
		RunE: func(_ *cobra.Command, args []string) error { return plot(m, args, out) },
	}
	c.Flags().StringVarP(&out, "output", "o", "", "`file` to write, with the extension .svg or .png, "+
		"or without one for both (default curves in RUN, or in the working directory for several runs)")
	return c
}

func plot(m *Main, dirs []string, out string) error {
	if s, results, err := locate.LoadSearch(dirs[0]); len(dirs) == 1 && !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		if out != "" {
			return usage("--output is not allowed for a search: its plots are written to its directory %s", dirs[0])
		}
		paths, err := chart.SaveSearch(dirs[0], s, results)
		m.stdout.lines(paths...)
		return err
	}
	switch ext := filepath.Ext(out); {
	case ext != "" && ext != "." && !slices.Contains(chart.Formats, ext):
		return usage("--output: the extension %q is not allowed (want .svg, .png, or none for both)", ext)
	case out == "" && len(dirs) == 1:
		out = rundir.Dir(dirs[0]).Curves()
	}
	for _, dir := range dirs {
		if err := protectRun(out, dir); err != nil {
			return err
		}
	}
	runs, _, err := m.readRuns(dirs)
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	paths, err := chart.SaveCurves(runs, cmp.Or(out, rundir.CurvesName))
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	m.stdout.lines(paths...)
	return nil
}

// drawOptional is chart.Optional, and prints its error.
func (m *Main) drawOptional(what string, draw func() error) {
	if err := chart.Optional(what, draw); err != nil {
		m.Remark(err.Error())
	}
}

// drawOwnCurves is chart.SaveRun, and prints its error.
func (m *Main) drawOwnCurves(dir string) {
	if m.noCurves {
		return
	}
	if err := chart.SaveRun(rundir.Dir(dir)); err != nil {
		m.Remark(err.Error())
	}
}
