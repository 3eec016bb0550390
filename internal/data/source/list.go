package source

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/deltalog"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A lister lists a directory or a zip file for [Account]. It omits what dlnode has written there, and images, of
// which there may be millions.
type lister struct {
	Listing
	tree      fs.FS
	artifacts *artifact.Filter
	listed    map[string]bool
}

// listTree lists what a pattern selects in a tree, and the logs of the tables that contain it. The pattern "." selects
// everything.
func listTree(tree fs.FS, pattern string) (Listing, error) {
	l := &lister{tree: tree, artifacts: artifact.In(tree), listed: map[string]bool{}}
	l.Open = func(name string) (io.ReadCloser, error) { return tree.Open(name) }
	if pattern != "." {
		l.Pattern = pattern
	}
	matches, err := fs.Glob(tree, pattern)
	above := map[string]bool{}
	for _, match := range l.artifacts.Without(matches) {
		err = errors.Join(err, fs.WalkDir(tree, match, l.visit))
		for dir := match; dir != "."; {
			dir = path.Dir(dir)
			above[dir] = true
		}
	}
	for dir := range above {
		if log := logIn(tree, dir); log != "" {
			err = errors.Join(err, fs.WalkDir(tree, path.Join(dir, log), l.visit))
		}
	}
	return l.Listing, err
}

func (l *lister) visit(name string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	if d.IsDir() {
		return l.visitDir(name)
	}
	if l.isImage(name) {
		return nil
	}
	size := int64(NotRegular)
	switch info, err := fs.Stat(l.tree, name); {
	case err == nil && info.Mode().IsRegular():
		size = info.Size()
	case err != nil && d.Type()&fs.ModeSymlink == 0:
		return files.IgnoreMissing(err) // a writer has renamed it
	}
	if size == NotRegular || !l.artifacts.File(name, size) {
		l.add(Entry{name, size})
	}
	return nil
}

// visitDir skips the directories that hold no parts, such as .git.
func (l *lister) visitDir(name string) error {
	_, log, _ := cutLog(name + "/")
	switch hidden := slices.ContainsFunc(l.unasked(name), isSkipped); {
	case name == "." || log == deltalog.Dir:
		return nil
	case hidden:
		l.add(Entry{Name: name + "/"})
		return fs.SkipDir
	case l.artifacts.Dir(name):
		return fs.SkipDir
	}
	return nil
}

func (l *lister) add(e Entry) {
	if !l.listed[e.Name] {
		l.listed[e.Name], l.Entries = true, append(l.Entries, e)
	}
}

// logIn returns the name of the log's directory if dir is a Delta, Hudi or Iceberg table, and otherwise "".
func logIn(tree fs.FS, dir string) string {
	for _, log := range logDirs {
		entries, err := fs.ReadDir(tree, path.Join(dir, log))
		isVersion := func(e fs.DirEntry) bool { return icebergVersion.MatchString(e.Name()) }
		if err == nil && (log != icebergDir || slices.ContainsFunc(entries, isVersion)) {
			return log
		}
	}
	return ""
}

// widenToLog moves the root of a pattern up to the table with a log that contains it, if there is one. It passes only
// partitions, and the directory data of Iceberg.
func widenToLog(root, pattern string) (string, string) {
	escape := strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `\\`)
	dir, wider := root, pattern
	for logIn(os.DirFS(dir), ".") == "" {
		full, err := filepath.Abs(dir)
		name := filepath.Base(full)
		if err != nil || !isPartition(name) && name != "data" {
			return root, pattern
		}
		dir, wider = filepath.Join(dir, ".."), path.Join(escape.Replace(name), wider)
	}
	return dir, wider
}
