package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A command may replace its earlier output, but never what it reads, or what a run needs.

// protectInputs returns an error if an output would change one of the inputs of a command, or a file of any run.
// An empty output is none.
func protectInputs(output string, inputs ...run.Source) error {
	if output == "" {
		return nil
	}
	if owner := rundir.Owner(output); owner != "" {
		return usage("%s belongs to the run in %s, and would be overwritten (specify another file)", output, owner)
	}
	if isInCheckpoint(output) {
		return usage("%s belongs to a checkpoint, and would be overwritten (specify another file)", output)
	}
	return protectSources(output, inputs, "an input")
}

// isInCheckpoint reports whether a path is an existing file of a checkpoint, which need not be in a run directory.
func isInCheckpoint(path string) bool {
	dir := filepath.Dir(files.ResolveExisting(path))
	if !files.Exists(path) || !files.Exists(filepath.Join(dir, checkpoint.ManifestName)) {
		return false
	}
	found, err := locate.Find(dir)
	return err == nil && found.Single && found.IsRun()
}

// protectRun returns an error if an output would change a model, or the job, the data or the base of its run.
func protectRun(output, model string) error {
	if err := protectInputs(output, sourcesAt(model)...); err != nil || output == "" {
		return err
	}
	return protectSources(output, run.SourcesOf(model), "an input of the run "+model)
}

// sourcesAt returns paths as sources that are no tables.
func sourcesAt(paths ...string) (all []run.Source) {
	for _, path := range paths {
		all = append(all, run.Source{Path: path})
	}
	return all
}

// protectSources returns an error if an output would change one of some sources. role describes them.
func protectSources(output string, sources []run.Source, role string) error {
	for _, s := range sources {
		isRun := rundir.Of(s.Path) == rundir.Dir(s.Path) // it may also hold exports
		switch {
		case !covers(s.Path, output):
		case isSameFile(s.Path, output) || isReadFrom(s, output) && !isRun:
			return usage("%s is %s, and would be overwritten (specify another path)", output, role)
		case s.IsTable && source.HasRecords(output):
			const text = "%s would become a part of the table %s, which is %s (specify a file outside it)"
			return usage(text, output, s.Path, role)
		}
	}
	return nil
}

func isSameFile(a, b string) bool {
	infoA, _ := os.Stat(a) // SameFile is false for a file that does not exist
	infoB, _ := os.Stat(b)
	return os.SameFile(infoA, infoB)
}

// isReadFrom reports whether a file in a source exists, and is of a kind that is read from such a source. dlnode's own
// outputs, such as plots, are not.
func isReadFrom(s run.Source, path string) bool {
	extensions := []string{".safetensors", ".npy", ".png", ".txt"}
	isRead := s.IsText || slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
	if !isRead || !files.Exists(path) {
		return false
	}
	return !artifact.In(os.DirFS(filepath.Dir(path))).Is(filepath.Base(path))
}

// covers reports whether a file, a directory or a pattern includes a path, which need not exist.
func covers(input, path string) bool {
	pattern, _ := filepath.Abs(input)
	path, _ = filepath.Abs(path) // without a working directory, a relative path can't be written either
	for ; input != "" && path != filepath.Dir(path); path = filepath.Dir(path) {
		matches, _ := filepath.Match(pattern, path) // an invalid pattern matches nothing
		if matches || isSameFile(input, path) {
			return true
		}
	}
	return false
}
