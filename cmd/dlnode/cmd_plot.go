package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/chart"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
)

func newPlotCommand(m *Main) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use:   "plot RUN...",
		Short: "Plot the learning curves of runs",
		Long: "Plot one or more runs in one figure, from their journals: loss, metrics and learning rate by\n" +
			"epoch; throughput and number of nodes by time, with the nodes that were lost, joined or left.\n" +
			"Pauses between two starts of a run are not shown. The run may still be in progress.\n" +
			"For a search (dlnode tune): its trials and the effect of each parameter.\n" +
			runHelp,
		RunE: func(_ *cobra.Command, args []string) error { return plot(m, args, out) },
	}
	c.Flags().StringVarP(&out, "out", "o", "", "`file` to write, with the extension .svg or .png, or without one for both (default curves in RUN, or in the working directory for several runs)")
	return c
}

func plot(m *Main, dirs []string, out string) error {
	if s, results, err := locate.LoadSearch(dirs[0]); len(dirs) == 1 && !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		if out != "" {
			return usage("--out is not allowed for a search: its plots are written to its directory %s", dirs[0])
		}
		paths, err := chart.SaveSearch(dirs[0], s, results)
		m.stdout.lines(paths...)
		return err
	}
	switch ext := filepath.Ext(out); {
	case ext != "" && ext != "." && !slices.Contains(chart.Formats, ext):
		return usage("--out: the extension %q is not allowed (want .svg, .png, or none for both)", ext)
	case out == "" && len(dirs) == 1:
		out = rundir.Dir(dirs[0]).Curves()
	}
	runs, _, err := m.readRuns(dirs)
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	paths, err := drawCurves(runs, cmp.Or(out, rundir.CurvesName))
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	m.stdout.lines(paths...)
	return nil
}

// drawCurves draws the learning curves of runs, and saves them as saveFigure does.
func drawCurves(runs []*observe.Run, path string) ([]string, error) {
	figure, err := chart.Curves(runs)
	if err != nil {
		return nil, err
	}
	return saveFigure(figure, path)
}

// saveFigure saves a figure in the format of the path's extension, or else in all formats. It returns the paths of the files.
func saveFigure(figure *chart.Figure, path string) (paths []string, err error) {
	if err := makeFolderOf(path); err != nil {
		return nil, err
	}
	if slices.Contains(chart.Formats, filepath.Ext(path)) {
		return []string{path}, figure.Save(path)
	}
	for _, ext := range chart.Formats {
		paths, err = append(paths, path+ext), errors.Join(err, figure.Save(path+ext))
	}
	return paths, err
}

// drawOwnCurves draws the curves of a finished run into its directory.
func (m *Main) drawOwnCurves(dir string) {
	if m.noCurves {
		return
	}
	m.drawOptional("the learning curves", func() error {
		h, err := observe.Open(dir)
		if err == nil {
			_, err = drawCurves([]*observe.Run{new(h.Run())}, rundir.Dir(dir).Curves())
		}
		return err
	})
}

// drawOptional draws a chart that accompanies a result. It prints an error or a panic of draw and returns: a missing
// chart must not cost the result.
func (m *Main) drawOptional(what string, draw func() error) {
	defer func() {
		if p := recover(); p != nil {
			m.stderr.printf("dlnode: %s could not be drawn: internal error: %v\n%s", what, p, debug.Stack())
		}
	}()
	if err := draw(); err != nil {
		m.notef("%s could not be drawn: %v", what, err)
	}
}
