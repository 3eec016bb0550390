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
// The writer of TensorBoard's events checks its own, since most runs have none, and data often has their names.
var ownDirs = []string{logsName, rendezvousName, cacheName, TrialsName, inputsName}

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

// CheckFetched returns an error if a file in d is a link to nothing, as in a clone of an annex. It explains why d seems
// to lack a file. d may be "".
func (d Dir) CheckFetched() error {
	for _, e := range entriesOf(string(d)) {
		if path := d.path(e.Name()); e.Type() == fs.ModeSymlink && !files.Exists(path) {
			return &fs.PathError{Op: "open", Path: path, Err: files.ErrDangling}
		}
	}
	return nil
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

// IsInStore reports whether a name in the directory of the checkpoints is one that dlnode writes there.
func IsInStore(name string) bool {
	return name == LedgerName || name == epochStatesName || storeEntry.MatchString(name)
}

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
		depth := 1
		if e.Name() == epochStatesName { // a store within the store
			depth = 2
		} else if !storeEntry.MatchString(e.Name()) {
			continue
		}
		if err := checkLinksBelow(files.Root(store), e.Name(), depth); err != nil {
			return err
		}
	}
	return nil
}

// checkMovedStore checks the target of a link to the checkpoints, which has the given entries.
func (d Dir) checkMovedStore(entries []fs.DirEntry) error {
	own, err := files.Resolve(string(d))
	if err != nil {
		return files.WithoutPath(err)
	}
	hops, err := hopsOf(filepath.Join(own, CheckpointsName))
	if err != nil {
		return files.WithoutPath(err)
	}
	const link = "a symbolic link leads to "
	for _, hop := range hops {
		above := filepath.Dir(hop)
		isOwn := filepath.Dir(own) == above && strings.HasPrefix(filepath.Base(own), NodePrefix) // a node of that run
		if filepath.Base(hop) == CheckpointsName && Dir(above).hasRunFile() && !isOwn {
			const remedy = "(use that run, or move its checkpoints out of it)"
			return files.Refusal(link + hop + ", which belongs to another run " + remedy)
		}
	}
	isStore := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return storeEntry.MatchString(e.Name()) })
	if !isStore && slices.ContainsFunc(entries, isUsersFile) {
		const problem = ", which has other files and no checkpoints (link to an empty directory)"
		return files.Refusal(link + hops[len(hops)-1] + problem)
	}
	return nil
}

// hopsOf returns the paths through which a link leads, each in a resolved directory. The last one is no link.
func hopsOf(link string) (hops []string, err error) {
	end, err := files.Resolve(link) // it fails for a loop
	if err != nil {
		return nil, err
	}
	const maxHops = 255
	for files.IsLink(link) && len(hops) < maxHops {
		target, err := os.Readlink(link)
		if err != nil {
			return nil, err
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(link), target)
		}
		dir, err := files.Resolve(filepath.Dir(filepath.Clean(target)))
		if err != nil {
			return nil, err
		}
		link = filepath.Join(dir, filepath.Base(filepath.Clean(target)))
		hops = append(hops, link)
	}
	return append(hops, end), nil
}

// hasRunFile reports whether d has a file that only a run has. An unpacked archive of a run has no lock.
func (d Dir) hasRunFile() bool {
	names := []string{LockName, JobPointerName, JournalName}
	return slices.ContainsFunc(names, func(name string) bool { return files.Exists(d.path(name)) })
}

// systemFiles are what operating systems and file servers create in an empty directory or on an empty disk.
var systemFiles = []string{
	"lost+found", ".snapshot", ".zfs",
	".DS_Store", ".Trashes", ".fseventsd", ".Spotlight-V100", ".TemporaryItems",
	"desktop.ini", "Thumbs.db", "$RECYCLE.BIN", "System Volume Information",
}

// isUsersFile reports whether an entry shows that a directory without checkpoints has another purpose.
func isUsersFile(e fs.DirEntry) bool {
	return e.Name() != LedgerName && !slices.Contains(systemFiles, e.Name())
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
