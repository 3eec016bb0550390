package files

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// The temporary file or directory for NAME is .NAME.HOST-DIGITS.part. Its owner holds a lock on an empty file of that name plus .lock,
// which the system releases when the process ends. The lock has a file of its own since directories can't be locked over NFS, and
// since SMB doesn't allow writes to a locked file.
var tempName = regexp.MustCompile(`^(\.(.+)\.([0-9a-f]{8}-)?[0-9]+\.part)(\.lock)?$`)

// hostTag returns the HOST- of this machine's temporary names. Those of earlier releases have none.
func hostTag() string {
	host, _ := os.Hostname() // "" is a name like any other
	return fmt.Sprintf("%08x-", crc32.ChecksumIEEE([]byte(host)))
}

const lockSuffix = ".lock"

// staleAfter is the age at which a temporary file without a lock is abandoned. The file system may have no locks or only local ones,
// and earlier releases don't create the lock file.
const staleAfter = 24 * time.Hour

// Temp reserves an unused name next to path, for a file or directory that the caller creates and usually renames to path. release
// removes whatever still has that name. If the process is killed before, the next Temp or Sweep for path removes it.
func Temp(path string) (name string, release func() error, err error) {
	_ = Sweep(path) // leftovers only cost space, and may belong to another user
	return TempUnswept(path)
}

// TempUnswept is like Temp, but does not list the directory. It is for one with many files, whose owner calls SweepDir.
func TempUnswept(path string) (name string, release func() error, err error) {
	for {
		f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"."+hostTag()+"*.part"+lockSuffix)
		if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
			failed.Path = path // the temporary name means nothing to users
		}
		if err != nil {
			return "", nil, err
		}
		_ = f.Close() // nothing was written
		lock, err := LockTemp(f.Name())
		if err == nil {
			_, err = os.Lstat(f.Name())
		}
		if !errors.Is(err, ErrLocked) && !errors.Is(err, fs.ErrNotExist) { // if the file can't be locked, Sweep can't lock it either
			name := strings.TrimSuffix(f.Name(), lockSuffix)
			return name, func() error { return remove(name, lock) }, nil
		}
		_ = lock.Close() // a Sweep got to the file before it was locked
	}
}

// Announce holds a temporary name of path, by which processes on any host can see that this one is alive. It renews the
// name at an interval, which must be well below a day. release may be called several times.
func Announce(path string, interval time.Duration) (release func() error, err error) {
	name, remove, err := Temp(path)
	if err != nil {
		return nil, err
	}
	stop := notify.Every(interval, func() {
		now := time.Now()
		_ = os.Chtimes(name+lockSuffix, now, now) // the user may have removed the directory
	})
	return sync.OnceValue(func() error {
		stop()
		return remove()
	}), nil
}

// Scratch creates a private file in dir that disappears when it is closed or the process ends. An empty dir stands for os.TempDir.
func Scratch(dir string) (*os.File, error) {
	return createScratch(filepath.Join(cmp.Or(dir, os.TempDir()), ".scratch-"+rand.Text()))
}

// remove removes a temporary name and closes its lock. The lock file goes last, so that a later Sweep can complete the removal.
func remove(name string, lock io.Closer) error {
	if err := errors.Join(RemoveAll(name), lock.Close()); err != nil {
		return err
	}
	return IgnoreBusy(IgnoreMissing(Remove(name + lockSuffix)))
}

// Sweep removes the abandoned temporary files and directories of a path.
func Sweep(path string) error {
	return sweep(filepath.Dir(path), func(of string) bool { return of == filepath.Base(path) })
}

// SweepDir is Sweep for all paths in a directory that belongs to this program.
func SweepDir(dir string) error { return sweep(dir, func(string) bool { return true }) }

func sweep(dir string, match func(of string) bool) error {
	entries, err := os.ReadDir(dir)
	err = IgnoreMissing(err)
	for _, d := range entries {
		if part := tempName.FindStringSubmatch(d.Name()); part != nil && match(part[2]) {
			name := filepath.Join(dir, part[1])
			lock, abandoned := claim(name, part[3] == "" || part[3] == hostTag())
			if abandoned {
				err = errors.Join(err, remove(name, lock))
			}
			err = errors.Join(err, lock.Close())
		}
	}
	return err
}

// claim tries to take the lock of a temporary name, and reports whether the name is abandoned. A free lock proves that only for a
// name of this host. The caller closes the lock.
func claim(name string, local bool) (lock io.Closer, abandoned bool) {
	lock, err := LockTemp(name + lockSuffix)
	if err == nil && local || errors.Is(err, ErrLocked) {
		return lock, err == nil
	}
	return lock, isStale(name) && isStale(name+lockSuffix)
}

// isStale reports whether nothing at or below a path was written recently.
func isStale(path string) bool {
	stale := true
	err := filepath.Walk(path, func(_ string, info fs.FileInfo, err error) error {
		stale = stale && (err != nil || time.Since(info.ModTime()) > staleAfter)
		return IgnoreMissing(err)
	})
	return stale && err == nil
}
