package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"time"
)

// Windows neither removes, renames nor replaces an open file, and renames no directory that contains one. Nor does it open a file that is
// being renamed or removed. Readers, virus scanners and indexers hold a file only briefly, so the functions here wait for them.

// RemovesOpenFiles is whether a file can be removed or replaced while a process has it open.
const RemovesOpenFiles = runtime.GOOS != "windows"

// ErrBusy is wrapped by the error of an operation that Windows has kept refusing. It gives a lack of permission the same code.
var ErrBusy = errors.New("another program may have it open")

// maxBusyPause limits the pauses between attempts, which double. Together they take twice as long.
const maxBusyPause = 1024 * time.Millisecond

// WhileBusy calls op, and repeats it for about two seconds while it fails because a file is in use.
func WhileBusy(op func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := op()
		if !isBusy(err) {
			return err
		}
		if pause > maxBusyPause {
			return fmt.Errorf("%w (%w)", err, ErrBusy)
		}
		time.Sleep(pause)
	}
}

// IgnoreBusy returns err, or nil if the file is in use. It is for cleaning up what a later call will find again.
func IgnoreBusy(err error) error {
	if errors.Is(err, ErrBusy) {
		return nil
	}
	return err
}

// Rename is like os.Rename, but waits for files in use. On every system, the error matches fs.ErrExist if to is a directory.
func Rename(from, to string) error {
	return WhileBusy(func() error {
		err := os.Rename(from, to)
		if !isBusy(err) {
			return err
		}
		if info, statErr := os.Lstat(to); statErr == nil && info.IsDir() {
			return &os.LinkError{Op: "rename", Old: from, New: to, Err: fs.ErrExist}
		}
		return err
	})
}

// PublishAttempts is how often a rename is tried before finished work is given up, for about a minute: a virus scanner takes its time over
// a large new file.
const PublishAttempts = 30

// Publish is Rename for finished work. It waits longer, unless to exists: a person may have that open, and should be told soon.
func Publish(from, to string) (err error) {
	for range PublishAttempts {
		if err = Rename(from, to); !errors.Is(err, ErrBusy) || Exists(to) {
			break
		}
	}
	return err
}

// RenameLocked renames a directory whose users are kept out by the lock on a file in it. Where open files prevent a rename, it closes the
// lock first: a user who gets in then prevents the rename too.
func RenameLocked(lock io.Closer, from, to string) error {
	if openFilesAreBusy {
		if err := lock.Close(); err != nil {
			return err
		}
	}
	return Rename(from, to)
}

// Remove is like os.Remove, but waits for a file in use.
func Remove(path string) error { return WhileBusy(func() error { return os.Remove(path) }) }

// RemoveAll is like os.RemoveAll, but waits for files in use.
func RemoveAll(path string) error { return WhileBusy(func() error { return os.RemoveAll(path) }) }

// Open is like os.Open, but waits for a file that is being replaced.
func Open(path string) (f *os.File, err error) {
	err = WhileBusy(func() error {
		f, err = os.Open(path)
		return err
	})
	return f, err
}
