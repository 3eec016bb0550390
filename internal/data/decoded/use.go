package decoded

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A lock on a network file system may exclude only the processes of one host. So each user of an entry also holds a
// temporary name in it, which other hosts respect while it is recent.
const (
	readerName    = "reader"
	renewInterval = time.Hour
)

// MarkInUse protects an entry until the result is closed. The error is files.ErrLocked if it is being removed.
func MarkInUse(dir string) (io.Closer, error) {
	const pause, attempts = 10 * time.Millisecond, 300 // isUnused holds the lock for a moment
	path := filepath.Join(dir, SourcesName)
	lock, err := files.LockShared(path)
	for n := 1; n < attempts && errors.Is(err, files.ErrLocked); n++ {
		time.Sleep(pause)
		lock, err = files.LockShared(path)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errors.ErrUnsupported) { // such an entry is never removed
		return lock, nil
	}
	if err != nil {
		return lock, err
	}
	Touch(path, time.Now())
	release, readOnly := files.Announce(filepath.Join(dir, readerName), renewInterval)
	if readOnly != nil { // then the lock has to do
		return lock, nil
	}
	return use{lock, release}, nil
}

type use struct {
	lock    io.Closer
	release func() error
}

func (u use) Close() error { return errors.Join(u.release(), u.lock.Close()) }

// isUnused reports whether an entry is proved to have no users.
func isUnused(dir string) bool {
	lock, unproven := files.LockTemp(filepath.Join(dir, SourcesName))
	return errors.Join(unproven, lock.Close()) == nil && hasNoReaders(dir)
}

// hasNoReaders reports whether an entry is proved to have no name of a user, on any host.
func hasNoReaders(dir string) bool {
	if files.Sweep(filepath.Join(dir, readerName)) != nil {
		return false
	}
	names, err := os.ReadDir(dir)
	isReader := func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "."+readerName+".") }
	return err == nil && !slices.ContainsFunc(names, isReader)
}
