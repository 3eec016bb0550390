package dataset

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// versionsName is the file in a decoded dataset that has the [source.Versions] of its sources. Each open split holds a shared lock on it,
// and removing the dataset takes the exclusive lock.
const versionsName = "sources.json"

// markInUse protects a dataset from [removeOutdated] until the result is closed. The error is files.ErrLocked if it is being removed.
func markInUse(dir string) (io.Closer, error) {
	lock, err := files.LockShared(filepath.Join(dir, versionsName))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errors.ErrUnsupported) { // such a dataset is never removed
		err = nil
	}
	return lock, err
}

// removeOutdated removes the datasets in a directory that were decoded from other versions of the files, unless they are in use.
func removeOutdated(decoded string, now source.Versions) error {
	entries, err := os.ReadDir(decoded)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") { // still being written
			continue
		}
		dir := filepath.Join(decoded, e.Name())
		if old, unknown := files.ReadJSON[source.Versions](filepath.Join(dir, versionsName)); unknown == nil && now.ChangedSince(old) {
			err = errors.Join(err, removeUnused(dir))
		}
	}
	return err
}

// removeUnused removes a decoded dataset atomically, if a lock proves that no process uses it.
func removeUnused(dir string) error {
	trash, remove, err := files.Temp(dir)
	if err != nil {
		return err
	}
	lock, unproven := files.LockTemp(filepath.Join(dir, versionsName))
	if unproven == nil {
		err = files.IgnoreMissing(files.RenameLocked(lock, dir, trash))
	}
	return errors.Join(files.IgnoreBusy(err), lock.Close(), remove())
}
