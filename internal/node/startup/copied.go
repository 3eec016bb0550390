package startup

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/node/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	// copyDir is the part of a run directory that caches remote data. A run directory may also hold files of the user, as with "--dir .",
	// so it has a name that these are unlikely to have.
	copyDir = "cached-blocks"

	peersCache = 16 << 30 // the default limit, in bytes, of the data from other nodes that a node caches
)

// DataEnv returns env with the defaults of a node that has the given run directory.
func DataEnv(env dataset.Env, run string, fromPeers bool) dataset.Env {
	env.KeepDir = cmp.Or(env.KeepDir, filepath.Join(run, copyDir))
	if fromPeers {
		env.KeepBytes = cmp.Or(env.KeepBytes, peersCache)
	}
	return env
}

// cachedFile matches the names that package dataset creates in Env.KeepDir.
var cachedFile = regexp.MustCompile(`^(pack-[0-9a-f]{24}|dataset\.json)$`)

// adoptOldCopy renames the directory "data", in which earlier releases cached, to keep, if it has cached blocks and nothing else.
func adoptOldCopy(run, keep string) error {
	old := filepath.Join(run, "data")
	entries, _ := os.ReadDir(old) // what can't be read is not adopted
	foreign := func(e fs.DirEntry) bool { return !cachedFile.MatchString(e.Name()) }
	if keep != filepath.Join(run, copyDir) || !slices.ContainsFunc(entries, fs.DirEntry.IsDir) || slices.ContainsFunc(entries, foreign) {
		return nil
	}
	return errors.Join(os.Chmod(old, 0o700), files.Rename(old, keep))
}

// RemoveCopiedData deletes the copy of the data in a run directory, unless a node runs there.
func RemoveCopiedData(run string) error {
	if _, err := os.Stat(filepath.Join(run, copyDir)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := rundir.Acquire(run, "cleanup")
	if err != nil {
		return err
	}
	return errors.Join(files.RemoveAll(filepath.Join(run, copyDir)), lock.Release())
}

// removeSamples deletes the cached samples, but not their index, with which the node can open its finished run when no peer is left.
func removeSamples(run string) error {
	dir := filepath.Join(run, copyDir)
	names, err := fs.Glob(os.DirFS(dir), "*/blocks")
	for _, name := range names {
		err = errors.Join(err, files.Remove(filepath.Join(dir, name)))
	}
	return err
}
