package rundir

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A run directory may also hold files of the user, as with "--dir .". This file tells dlnode's own files from those.

// History returns the paths of the files in d and in the directories of its nodes that describe the job and its
// progress. They have no samples of the data and no secret of the cluster. The files need not exist.
func (d Dir) History() []string {
	all := append(d.EarlierJournals(), d.Journal(), d.About(), d.Past(), d.Legend(),
		d.Curves()+".svg", d.Curves()+".png", d.path(JobPointerName), d.path(jobCopyName), d.path(workDirName))
	if d.IsTrial() {
		all = append(all, d.TrialJob(), d.TrialResult())
	}
	for _, e := range entriesOf(string(d)) {
		if node := d.Node(e.Name()); e.IsDir() && strings.HasPrefix(e.Name(), NodePrefix) {
			all = append(append(all, node.EarlierJournals()...), node.Journal(), node.About(), node.Past())
		}
	}
	return all
}

// Owner returns the run or the search that needs the existing file at a path, or "" if there is none. Plots have no
// owner, since they can be drawn again.
func Owner(path string) Dir {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() == fs.ModeDir {
		return ""
	}
	if absolute, err := filepath.Abs(path); err == nil { // the checkpoints may be behind a link
		if d := ownerOf(absolute); d != "" {
			return d
		}
	}
	return ownerOf(files.ResolveExisting(path))
}

func ownerOf(path string) Dir {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if d := Dir(filepath.Dir(path)); d.needs(filepath.Base(path)) {
			return d
		}
	}
	return ""
}

// needs reports whether a name in d is a file or a directory of a run or a search.
func (d Dir) needs(name string) bool {
	switch path := d.path(name); {
	case path == d.TrialJob() || path == d.TrialResult():
		return d.IsTrial()
	case path == Search(d).File() || path == Search(d).Origin() || path == Search(d).Comparison():
		return files.Exists(Search(d).Trials())
	}
	return slices.Contains(Names(), name) && d.hasRunFile()
}
