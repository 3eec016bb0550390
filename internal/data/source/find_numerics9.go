package source

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/artifact"
)

// This file keeps the rule numerics.FilesByExtension, for the runs that began with it.

// findByExtension lists the parts that a pattern selects in a tree, which is at the path root.
func (c *Conversion) findByExtension(tree fs.FS, root, pattern string) (*Catalog, error) {
	names, others, err := matchTables(tree, pattern, c)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, ErrNoTables
	}
	sortNaturally(names, func(name string) string { return name })
	var parts []Part
	for _, name := range names {
		parts = append(parts, Part{Entry: Entry{Name: name}, Split: c.splitOf(name)})
	}
	chooseTraining(parts)
	f := &Catalog{}
	for _, p := range parts {
		f.Parts = append(f.Parts, &File{Part: p})
	}
	for _, name := range others {
		f.others = append(f.others, filepath.Join(root, filepath.FromSlash(name)))
	}
	if log := logIn(tree, "."); log != "" {
		f.Notes.Warn("this run reads every file of the table, also those that its log %s has removed "+
			"(start a new run to leave them out)", log)
	}
	return f, nil
}

// matchTables returns the files that match a pattern, and the tables below the directories that match it. Files
// that end in .json count as tables only if there are no others.
func matchTables(tree fs.FS, pattern string, c *Conversion) (names, others []string, err error) {
	matches, err := fs.Glob(tree, pattern)
	artifacts := artifact.In(tree)
	var converted, json []string
	for _, match := range artifacts.Without(matches) {
		err = errors.Join(err, fs.WalkDir(tree, match, func(name string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			// Spark and Excel begin the names of their own files with _ and ~$.
			own := strings.HasPrefix(d.Name(), "_") || strings.HasPrefix(d.Name(), "~$")
			ignored := name != pattern && (archive.LeftBehind(d.Name()) || own)
			isTable := slices.Contains(TableExtensions, extension(name))
			switch {
			case d.IsDir() && (ignored || artifacts.Is(name)):
				return fs.SkipDir
			case ignored || d.IsDir() || (isTable || extension(name) == ".json") && artifacts.Is(name):
			case name == match || isTable:
				names = append(names, name)
			case c.lists(name, extension(name)):
				converted = append(converted, name)
			case extension(name) == ".json":
				json = append(json, name)
			}
			return nil
		}))
	}
	switch {
	case names != nil:
		return names, slices.Concat(converted, json), err
	case converted != nil:
		return converted, json, err
	}
	return json, nil, err
}

// joinEqualColumns is like joinColumns. Each file must have the columns of the first in any order, unless any keys are
// allowed.
func (g *openTable) joinEqualColumns(files []*tableFile) error {
	header, first := g.Header, slices.Concat(g.files, files)[0]
	if header == nil {
		header, g.Commas = first.Columns(), first.Separator() == ','
	}
	for _, f := range withRows(files) {
		added := without(f.Columns(), header)
		if !g.columns.AnyKeys && (len(f.Columns()) != len(header) || len(added) > 0) {
			return otherColumns(f.path, f.Columns(), first.path, header)
		}
		header = slices.Concat(header, added)
	}
	g.Header = header
	return nil
}
