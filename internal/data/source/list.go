package source

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/commits"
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
func listTree(tree fs.FS, pattern string, version int) (Listing, error) {
	l := &lister{tree: tree, artifacts: artifact.In(tree), listed: map[string]bool{}}
	l.Open = func(name string) (io.ReadCloser, error) { return tree.Open(name) }
	l.Numerics, l.local = version, true
	l.relist = func() ([]Entry, error) {
		again, err := listTree(tree, pattern, version)
		return again.Entries, err
	}
	if pattern != "." {
		l.Pattern = pattern
	}
	fixed, _ := l.cutPattern() // all below ** is listed
	matches, err := fs.Glob(tree, cmp.Or(strings.Join(fixed, "/"), "."))
	above := map[string]bool{}
	for _, match := range l.artifacts.Without(matches) {
		err = errors.Join(err, fs.WalkDir(tree, match, l.visit))
		for dir := match; dir != "."; {
			dir = path.Dir(dir)
			above[dir] = true
		}
	}
	for dir := range above {
		err = errors.Join(err, l.visitLogs(dir))
	}
	return l.Listing, err
}

// visitLogs lists the log, or the markers of transactions and of Hudi, in a directory.
func (l *lister) visitLogs(dir string) error {
	if log := firstLog(l.tree, dir, l.logs()); log != "" {
		return fs.WalkDir(l.tree, path.Join(dir, log), l.visit)
	}
	names, err := fs.Glob(l.tree, path.Join(literal.Replace(dir), "[_.]*"))
	for _, name := range names {
		if base := path.Base(name); commits.IsMarker(base) || l.seeksLogs() && strings.HasPrefix(base, hudiMarker) {
			err = errors.Join(err, fs.WalkDir(l.tree, name, l.visit))
		}
	}
	return err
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
	if d.Type()&fs.ModeSymlink != 0 && l.isFollowedLog(name) { // WalkDir follows a link only at its root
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

// isFollowedLog reports whether [Account] reads the files of a directory to find the parts.
func (l *Listing) isFollowedLog(dir string) bool {
	return path.Base(dir) == deltalog.Dir || path.Base(dir) == commits.StreamDir && !l.hasOldRules()
}

// visitLinkedLog lists a log that is a link to a directory.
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
	case log == deltalog.Dir, l.isFollowedLog(name):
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
