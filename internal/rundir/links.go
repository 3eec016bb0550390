package rundir

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A run may come from someone else. Each of its files is opened beneath its own directory, with files.OpenStored. This
// file checks the directories, so that together no path leads out of the run.

// ownDirs are the directories that dlnode creates in a run or a search, besides those of the checkpoints and the nodes.
var ownDirs = []string{
	logsName, rendezvousName, cacheName, TrainEventsName, ValidationEventsName, formerEventsName, TrialsName, inputsName,
}

// CheckLinks returns an error if a directory that dlnode writes to in d is a symbolic link that leads out of d. It
// ignores all other names, since d may also hold the user's files. The directory of the checkpoints may have been
// moved: see [Dir.CheckCheckpoints].
func (d Dir) CheckLinks() error {
	root := files.Root(d)
	for _, e := range entriesOf(string(d)) {
		name := e.Name()
		isRun := name == inputsName || strings.HasPrefix(name, NodePrefix)
		if !isRun && !slices.Contains(ownDirs, name) {
			continue
		}
		err := root.CheckLinks(name)
		switch {
		case err != nil:
		case name == cacheName:
			err = checkLinksBelow(root, name, 2)
		case name == TrialsName:
			err = Search(d).checkTrials()
		case isRun && e.IsDir():
			err = d.Node(name).CheckLinks()
		}
		if err != nil {
			return err
		}
	}
	return d.CheckCheckpoints()
}

func (s Search) checkTrials() error {
	for _, e := range entriesOf(s.Trials()) {
		err := files.Root(s).CheckLinks(filepath.Join(TrialsName, e.Name()))
		if err == nil && e.IsDir() {
			err = Dir(s.Trials()).Node(e.Name()).CheckLinks()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// storeEntry matches the names of the directories in a store of checkpoints: those of runs and of shared bases.
var storeEntry = regexp.MustCompile(`^([0-9a-f]{16}|base-(pieces-)?[0-9a-f]{64})$`)

// CheckCheckpoints is the part of CheckLinks for the checkpoints. Their directory may be a link, since users move it to
// another disk. Its target must be empty or hold checkpoints, and must not be a part of another run.
func (d Dir) CheckCheckpoints() error {
	store := d.Checkpoints()
	entries := entriesOf(store)
	if files.Root(d).CheckLinks(CheckpointsName) != nil {
		if err := d.checkMovedStore(entries); err != nil {
			return &fs.PathError{Op: "open", Path: store, Err: err}
		}
	}
	for _, e := range entries {
		if !storeEntry.MatchString(e.Name()) {
			continue
		}
		if err := checkLinksBelow(files.Root(store), e.Name(), 1); err != nil {
			return err
		}
	}
	return nil
}

// checkMovedStore checks the target of a link to the checkpoints, which has the given entries.
func (d Dir) checkMovedStore(entries []fs.DirEntry) error {
	target, err := files.Resolve(d.Checkpoints())
	if err != nil {
		return files.WithoutPath(err)
	}
	own, err := files.Resolve(string(d))
	if err != nil {
		return files.WithoutPath(err)
	}
	entries = slices.DeleteFunc(slices.Clone(entries), func(e fs.DirEntry) bool {
		return e.Name() == "lost+found" || e.Name() == LedgerName // neither tells whose directory it is
	})
	isStore := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return storeEntry.MatchString(e.Name()) })
	above := filepath.Dir(target)
	inOtherRun := filepath.Base(target) == CheckpointsName && files.Exists(Dir(above).path(LockName)) &&
		!strings.HasPrefix(own, above+string(filepath.Separator)) // the nodes of a run share its checkpoints
	switch link := "a symbolic link leads to " + target; {
	case inOtherRun:
		return files.Refusal(link + ", which belongs to another run (use that run, or move its checkpoints out of it)")
	case !isStore && len(entries) > 0:
		return files.Refusal(link + ", which has other files and no checkpoints (link to an empty directory)")
	}
	return nil
}

// checkLinksBelow checks a name in root, and what lies up to depth levels below it.
func checkLinksBelow(root files.Root, name string, depth int) error {
	if err := root.CheckLinks(name); err != nil || depth == 0 {
		return err
	}
	for _, e := range entriesOf(filepath.Join(string(root), name)) {
		if e.Type().IsRegular() {
			continue
		}
		if err := checkLinksBelow(root, filepath.Join(name, e.Name()), depth-1); err != nil {
			return err
		}
	}
	return nil
}

// entriesOf returns the entries of a directory, or nil if it can't be listed. Its user reports that error.
func entriesOf(dir string) []fs.DirEntry {
	entries, _ := os.ReadDir(dir)
	return entries
}
