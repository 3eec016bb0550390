package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/chart"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/observe"
)

func (m *Main) newPlotCommand() *cobra.Command {
	var out string
	c := &cobra.Command{
		Use:   "plot RUN...",
		Short: "Plot the learning curves of runs",
		Long: "Plot one or more runs in one figure, from their journals: loss, metrics and learning rate by\n" +
			"epoch; throughput and number of nodes by time, with the nodes that were lost, joined or left.\n" +
			"Pauses between two starts of a run are not shown. The run may still be in progress.\n" +
			"For a search (dlnode tune): its trials and the effect of each parameter.\n" +
			runHelp,
		Args: takes("RUN..."),
		RunE: func(_ *cobra.Command, args []string) error { return m.plot(args, out) },
	}
	c.Flags().StringVarP(&out, "out", "o", "", "`file` to write, with the extension .svg or .png, or without one for both (default curves in RUN, or in the working directory for several runs)")
	return c
}

func (m *Main) plot(dirs []string, out string) error {
	if s, results, err := locate.LoadSearch(dirs[0]); len(dirs) == 1 && !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		if out != "" {
			return usage("--out is not allowed for a search: its plots are written to its directory %s", dirs[0])
		}
		paths, err := chart.SaveSearch(dirs[0], s, results)
		for _, path := range paths {
			fmt.Fprintln(m.Stdout, path)
		}
		return err
	}
	paths, err := plotPaths(dirs, out)
	if err != nil {
		return err
	}
	runs, _, err := m.readRuns(dirs)
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	if err := makeFolderOf(paths[0]); err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	if err := drawCurves(runs, paths); err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	for _, path := range paths {
		fmt.Fprintln(m.Stdout, path)
	}
	return nil
}

// readRuns reads the journals of runs, and prints which lines can't be used. No two of the runs have the same name.
func (m *Main) readRuns(dirs []string) (runs []*observe.Run, histories []*observe.History, err error) {
	for _, dir := range dirs {
		h, err := observe.Open(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil, exit(codeData, suggestRun(err))
		}
		if err != nil {
			return nil, nil, err
		}
		if n := h.Torn(); n > 0 {
			m.notef("%s: skipped %s left incomplete by a killed node", dir, ui.Plural(n, "journal line"))
		}
		m.reportFlaws(h.Flaws())
		r := h.Run()
		runs, histories = append(runs, &r), append(histories, h)
	}
	makeNamesUnique(runs, dirs)
	return runs, histories, nil
}

// curvesName is the file name of a run's plot, without its extension.
const curvesName = "curves"

// plotPaths returns the files to write.
func plotPaths(dirs []string, out string) (paths []string, err error) {
	ext := filepath.Ext(out)
	switch {
	case slices.Contains(chart.Formats, ext):
		return []string{out}, nil
	case ext != "" && ext != ".":
		return nil, usage("--out: the extension %q is not allowed (want .svg, .png, or none for both)", ext)
	case out == "" && len(dirs) == 1:
		out = filepath.Join(dirs[0], curvesName)
	case out == "":
		out = curvesName
	}
	for _, ext := range chart.Formats {
		paths = append(paths, out+ext)
	}
	return paths, nil
}

// makeNamesUnique names runs by their whole paths if their directories have the same name.
func makeNamesUnique(runs []*observe.Run, dirs []string) {
	count := map[string]int{}
	for _, r := range runs {
		count[r.Name]++
	}
	for i, r := range runs {
		if count[r.Name] > 1 || strings.Trim(r.Name, ".") == "" {
			r.Name = dirs[i]
		}
	}
}

func drawCurves(runs []*observe.Run, paths []string) error {
	p, err := chart.Curves(runs)
	if err != nil {
		return err
	}
	for _, path := range paths {
		err = errors.Join(err, p.Save(path))
	}
	return err
}

// drawOwnCurves draws the curves of a finished run into its directory.
func (m *Main) drawOwnCurves(dir string) {
	m.drawOptional("the learning curves", func() error {
		h, err := observe.Open(dir)
		if err != nil {
			return err
		}
		paths, _ := plotPaths([]string{dir}, "") // can't fail without --out
		r := h.Run()
		return drawCurves([]*observe.Run{&r}, paths)
	})
}

// drawOptional draws a chart that accompanies a result. It prints an error or a panic of draw and returns: a missing
// chart must not cost the result.
func (m *Main) drawOptional(what string, draw func() error) {
	defer func() {
		if p := recover(); p != nil {
			fmt.Fprintf(m.Stderr, "dlnode: %s could not be drawn: internal error: %v\n%s", what, p, debug.Stack())
		}
	}()
	if err := draw(); err != nil {
		m.notef("%s could not be drawn: %v", what, err)
	}
}
