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
	if path.Base(name) == deltalog.Dir && d.Type()&fs.ModeSymlink != 0 { // WalkDir follows a link only at its root
		return l.visitLinkedLog(name)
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

// visitLinkedLog lists the log of a Delta table that is a link to a directory.
func (l *lister) visitLinkedLog(name string) error {
	l.add(Entry{Name: name + "/"})
	entries, err := fs.ReadDir(l.tree, name)
	for _, e := range entries {
		err = errors.Join(err, fs.WalkDir(l.tree, path.Join(name, e.Name()), l.visit))
	}
	return err
}

// visitDir skips the directories that hold no parts, such as .git.
func (l *lister) visitDir(name string) error {
	_, log, _ := cutLog(name + "/")
	switch hidden := slices.ContainsFunc(l.unasked(name), isSkipped); {
	case name == ".":
		return nil
	case log == deltalog.Dir:
		l.add(Entry{Name: name + "/"}) // so that an empty log is noticed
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

// mayLieInTable reports whether a directory is a partition, or the directory data of Iceberg.
func mayLieInTable(name string) bool { return isPartition(name) || name == "data" }

// literal turns a name into a pattern that matches it.
var literal = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `\\`)

// WidenToLog is like widenToLog for the listing of a bucket, and adds the files of the log. dirs are the bucket and the
// directories that lead to l. list returns the files below the first n of them whose names begin with a prefix. The
// root of the result is at the first root of dirs. It lacks Open.
func (l Listing) WidenToLog(
	dirs []string, list func(n int, prefix string) ([]Entry, error),
) (wide Listing, root int, err error) {
	for root = len(dirs); ; root-- {
		for _, log := range logDirs {
			found, err := list(root, log+"/")
			if err != nil {
				return l, 0, err
			}
			isVersion := func(e Entry) bool { return icebergVersion.MatchString(path.Base(e.Name)) }
			if len(found) > 0 && (log != icebergDir || slices.ContainsFunc(found, isVersion)) {
				return l.seenFromAbove(path.Join(dirs[root:]...), found), root, nil
			}
		}
		if root == 1 || !mayLieInTable(dirs[root-1]) {
			return l, len(dirs), nil
		}
	}
}

// seenFromAbove returns the listing of a directory that has some other files, and those of l at a path.
func (l Listing) seenFromAbove(at string, others []Entry) Listing {
	wide := lister{listed: map[string]bool{}}
	wide.Pattern = path.Join(literal.Replace(at), l.Pattern)
	for _, e := range l.Entries {
		e.Name = path.Join(at, e.Name)
		wide.add(e)
	}
	for _, e := range others {
		wide.add(e)
	}
	return wide.Listing
}

// widenToLog moves the root of a pattern up to the table with a log that contains it, if there is one.
func widenToLog(root, pattern string) (string, string) {
	dir, wider := root, pattern
	if info, err := os.Lstat(filepath.Clean(root)); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		if target, err := filepath.EvalSymlinks(root); err == nil && logIn(os.DirFS(root), ".") == "" {
			dir = target // a link such as latest may name a partition
		}
	}
	for logIn(os.DirFS(dir), ".") == "" {
		full, err := filepath.Abs(dir)
		name := filepath.Base(full)
		if err != nil || !mayLieInTable(name) {
			return root, pattern
		}
		dir, wider = filepath.Join(dir, ".."), path.Join(literal.Replace(name), wider)
	}
	return dir, wider
}
