package checkpoint

import "io"

// FS is the file system interface that a Store uses. Errors include the path, and wrap fs.ErrExist and fs.ErrNotExist where these
// apply.
//
// Each method documents when its effect is durable. Until then, the effect may or may not survive a power failure.
//
// As on Windows, Rename and RemoveAll may fail while a file at or below the path is open. A Store closes its own files first.
type FS interface {
	// Mkdir creates a directory whose parent exists. The new entry is durable once the parent is synced.
	Mkdir(path string) error

	// MkdirTemp creates a directory in parent, with a unique name that starts with prefix. Until hold is closed or this process exits,
	// Abandoned reports false for it in every process. Closing hold leaves nothing behind in the directory, and is idempotent.
	MkdirTemp(parent, prefix string) (path string, hold io.Closer, err error)

	// Abandoned reports whether the hold on a directory from MkdirTemp has been released. It returns false if the system can't
	// determine that.
	Abandoned(path string) (bool, error)

	// Create creates a file for writing. It fails with fs.ErrExist if the file exists.
	Create(path string) (File, error)

	// Open opens a file for reading and returns its size in bytes.
	Open(path string) (r io.ReadCloser, size int64, err error)

	// Rename renames a directory within its parent, atomically. It fails with fs.ErrExist if to is a directory. The new name
	// is durable once the parent is synced.
	Rename(from, to string) error

	// SyncDir makes the entries of a directory durable, not their contents.
	SyncDir(path string) error

	// ReadDir returns the sorted names in a directory.
	ReadDir(path string) ([]string, error)

	// RemoveAll removes a path and everything below it. It returns nil if the path does not exist.
	RemoveAll(path string) error
}

// File is a file that is being written.
type File interface {
	io.Writer

	// Sync makes what was written durable.
	Sync() error

	Close() error
}
