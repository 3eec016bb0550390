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
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// DataEnv returns env with the defaults of a node that has the given run directory.
func DataEnv(env dataset.Env, dir string, fromPeers bool) dataset.Env {
	env.KeepDir = cmp.Or(env.KeepDir, rundir.Dir(dir).Cache())
	if fromPeers {
		env.KeepBytes = cmp.Or(env.KeepBytes, run.PeersCache)
	}
	return env
}

// cachedFile matches the names that package dataset creates in Env.KeepDir.
var cachedFile = regexp.MustCompile(`^(pack-[0-9a-f]{24}|dataset\.json)$`)

// adoptOldCopy renames the directory "data", in which earlier releases cached, to keep, if it has cached blocks and nothing else.
func adoptOldCopy(run, keep string) error {
	old := rundir.Dir(run).FormerCache()
	entries, _ := os.ReadDir(old) // what can't be read is not adopted
	foreign := func(e fs.DirEntry) bool { return !cachedFile.MatchString(e.Name()) }
	if keep != rundir.Dir(run).Cache() || !slices.ContainsFunc(entries, fs.DirEntry.IsDir) || slices.ContainsFunc(entries, foreign) {
		return nil
	}
	return errors.Join(os.Chmod(old, 0o700), files.Rename(old, keep))
}

// RemoveCopiedData deletes the copy of the data in a run directory, unless a node runs there.
func RemoveCopiedData(run string) error {
	if _, err := os.Stat(rundir.Dir(run).Cache()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := rundir.Acquire(run, "cleanup")
	if err != nil {
		return err
	}
	return errors.Join(files.RemoveAll(rundir.Dir(run).Cache()), lock.Release())
}

// removeSamples deletes the cached samples, but not their index, with which the node can open its finished run when no peer is left.
func removeSamples(run string) error {
	dir := rundir.Dir(run).Cache()
	names, err := fs.Glob(os.DirFS(dir), "*/blocks")
	for _, name := range names {
		err = errors.Join(err, files.Remove(filepath.Join(dir, name)))
	}
	return errors.Join(err, files.RemoveAll(filepath.Join(dir, "rows")))
}
