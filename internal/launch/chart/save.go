package chart

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
)

// SaveCurves draws the learning curves of runs, and saves them as SaveFigure does.
func SaveCurves(runs []*observe.Run, path string) ([]string, error) {
	figure, err := Curves(runs)
	if err != nil {
		return nil, err
	}
	return SaveFigure(figure, path)
}

// SaveFigure saves a figure in the format of the path's extension, or else in all formats. It returns the paths of the files.
func SaveFigure(figure *Figure, path string) (paths []string, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return nil, err
	}
	if slices.Contains(Formats, filepath.Ext(path)) {
		return []string{path}, figure.Save(path)
	}
	for _, ext := range Formats {
		paths, err = append(paths, path+ext), errors.Join(err, figure.Save(path+ext))
	}
	return paths, err
}

// SaveRun saves the learning curves of a finished run in its directory. Like [Optional], it returns a panic as an
// error.
func SaveRun(dir rundir.Dir) error {
	return Optional("the learning curves", func() error {
		h, err := observe.Open(string(dir))
		if err != nil {
			return err
		}
		r := h.Run()
		if r.Legend, err = legend.Read(dir.Legend()); err != nil {
			return err
		}
		_, err = SaveCurves([]*observe.Run{&r}, dir.Curves())
		return err
	})
}

// Optional calls draw, and returns its panic as an error, so that a failing chart does not lose the result of a
// command.
func Optional(what string, draw func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("internal error: %v\n%s", p, debug.Stack())
		}
		if err != nil {
			err = fmt.Errorf("%s could not be drawn: %w", what, err)
		}
	}()
	return draw()
}
