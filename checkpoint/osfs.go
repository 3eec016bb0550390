package checkpoint

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// OS returns the operating system's file system. It opens only regular files. It follows a symbolic link out of a
// file's directory only for reading, and only into a store such as that of git-annex, DVC or Nix.
//
// The hold of MkdirTemp is a lock on a file in the directory. The kernel releases it when the process exits, even after kill
// -9, and other processes see that, over NFS also on other hosts. Where locks are unsupported, no directory is considered abandoned.
func OS() FS { return osFS{} }

type osFS struct{}

// holdName is the locked file in a temporary directory.
const holdName = ".writer"

func (osFS) Mkdir(path string) error { return os.Mkdir(path, 0o777) }

func (osFS) MkdirTemp(parent, prefix string) (string, io.Closer, error) {
	var unique [8]byte
	rand.Read(unique[:]) // never returns an error
	path := filepath.Join(parent, prefix+hex.EncodeToString(unique[:]))
	if err := os.Mkdir(path, 0o777); err != nil {
		return "", nil, err
	}
	hold, err := lockNew(filepath.Join(path, holdName))
	if err != nil {
		return "", nil, errors.Join(err, files.RemoveAll(path))
	}
	return path, hold, nil
}

// fileLock is a locked file that is removed when the lock is released.
type fileLock struct {
	path string
	lock io.Closer
	once sync.Once
}

// lockNew creates a file and locks it. Between the two steps, Sweep in another process may consider the directory abandoned and lock
// the file. lockNew then returns fs.ErrNotExist, since the directory is about to be removed.
func lockNew(path string) (*fileLock, error) {
	f, err := files.OpenStoredFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	lock, err := files.LockTemp(path)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		if errors.Is(err, files.ErrLocked) {
			err = fs.ErrNotExist
		}
		return nil, &fs.PathError{Op: "lock", Path: path, Err: err}
	}
	return &fileLock{path: path, lock: lock}, nil
}

// Close releases the lock and removes the file. A second call does nothing.
func (l *fileLock) Close() (err error) {
	l.once.Do(func() { err = l.remove() })
	return err
}

// remove closes the file first: network file systems keep an open file under another name.
func (l *fileLock) remove() error {
	err := l.lock.Close()
	if gone := files.Remove(l.path); !errors.Is(gone, fs.ErrNotExist) {
		err = errors.Join(err, gone)
	}
	return err
}

func (osFS) Abandoned(path string) (bool, error) {
	hold := filepath.Join(path, holdName)
	var lock io.Closer
	err := files.WhileBusy(func() (err error) { // its writer may be removing it
		lock, err = files.LockTemp(hold)
		return err
	})
	free := err == nil
	if errors.Is(err, errors.ErrUnsupported) {
		_, err = os.Stat(hold)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if errors.Is(err, files.ErrLocked) {
		err = nil
	}
	return free, errors.Join(err, lock.Close())
}

func (osFS) Create(path string) (File, error) {
	return files.OpenStoredFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
}

func (osFS) Open(path string) (io.ReadCloser, int64, error) {
	f, err := files.OpenStored(path)
	if errors.Is(err, fs.ErrNotExist) && files.IsLink(path) { // the checkpoint is not corrupt: its content is elsewhere
		err = &fs.PathError{Op: "open", Path: path, Err: files.ErrDangling}
	}
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

func (osFS) Rename(from, to string) error { return files.Rename(from, to) }

func (osFS) SyncDir(path string) error { return files.SyncDir(path) }

func (osFS) ReadDir(path string) ([]string, error) {
	var entries []fs.DirEntry
	err := files.WhileBusy(func() (err error) {
		entries, err = os.ReadDir(path)
		return err
	})
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

func (osFS) RemoveAll(path string) error { return files.RemoveAll(path) }
