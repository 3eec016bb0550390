package run

import (
	"archive/tar"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// WriteArchive writes a run directory as a tar archive, even while its node trains. It includes only the newest
// checkpoint and the files that this checkpoint needs. It omits the copy of the data, and the files that only a running
// process needs.
func WriteArchive(w io.Writer, dir rundir.Dir) error {
	if err := dir.CheckCheckpoints(); err != nil {
		return err
	}
	newest, store := NewestRun(dir.Checkpoints())
	if newest == nil {
		return StateError{fmt.Errorf("%s is not a run directory with checkpoints", dir)}
	}
	if err := store.Verify(newest.Newest.Path); err != nil {
		return StateError{err}
	}
	omitted := []string{dir.Cache(), dir.Roster(), dir.Peers(), dir.Machines()}
	isOther := func(path string) bool { // an older checkpoint
		return rundir.StoreOf(path) == filepath.Clean(dir.Checkpoints()) && path != filepath.Clean(newest.Newest.Path) && path != filepath.Clean(store.Path(newest.ID, 0))
	}
	var opened []archivedFile // open all files before writing any, since the node may remove the checkpoint meanwhile
	defer func() {
		for _, f := range opened {
			_ = f.Close() // it was only read
		}
	}()
	root := filepath.Clean(string(dir))
	const throughLink = string(filepath.Separator) // after a path, it makes WalkDir follow a link there
	var visit fs.WalkDirFunc
	visit = func(path string, e fs.DirEntry, err error) error {
		path = filepath.Clean(path)
		skipped := path != root && strings.HasPrefix(filepath.Base(path), ".") || slices.Contains(omitted, path)
		if filepath.Dir(path) == filepath.Clean(dir.Checkpoints()) && !rundir.IsInStore(filepath.Base(path)) {
			skipped = true // the disk of moved checkpoints may hold other files
		}
		switch {
		case e != nil && e.IsDir() && (skipped || isOther(path)):
			return fs.SkipDir
		case err == nil && path == filepath.Clean(dir.Checkpoints()) && e.Type() == fs.ModeSymlink:
			return filepath.WalkDir(path+throughLink, visit) // the user has moved the checkpoints
		case err != nil || skipped || !isArchived(root, path, e):
			return err
		}
		f, err := files.OpenStored(path)
		if err == nil {
			opened = append(opened, archivedFile{f, path})
		}
		return err
	}
	err := filepath.WalkDir(root+throughLink, visit)
	archive := tar.NewWriter(w)
	for _, f := range opened {
		if err == nil {
			err = addFile(archive, root, f)
		}
	}
	if err != nil {
		return err
	}
	return archive.Close()
}

// An archivedFile is an open file of a run.
type archivedFile struct {
	*os.File
	path string // in the run; the file has another name if this path is a link
}

// isArchived reports whether an entry of a run is a regular file, or a link to a file outside the run that it may read.
// A link within the run could lead to a file that the archive omits.
func isArchived(root, path string, e fs.DirEntry) bool {
	if e.Type() != fs.ModeSymlink {
		return e.Type().IsRegular()
	}
	root, errRoot := files.Resolve(root)
	target, errTarget := files.Resolve(path)
	if errRoot != nil || errTarget != nil { // the link leads to nothing
		return false
	}
	return !strings.HasPrefix(target, root+string(filepath.Separator)) && files.CheckStored(path) == nil
}

// addFile adds a file below root with the size that it has now; a journal may grow.
func addFile(archive *tar.Writer, root string, f archivedFile) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	name, err := filepath.Rel(root, f.path)
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: filepath.ToSlash(name), Size: info.Size(), Mode: 0o644, ModTime: info.ModTime().Truncate(time.Second)}); err != nil {
		return err
	}
	_, err = io.CopyN(archive, f, info.Size())
	return err
}
