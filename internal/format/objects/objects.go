// Package objects describes files that are read where they lie, in a folder or in a bucket.
package objects

import (
	"context"
	"io"
)

// An Object is a file of a [Store].
type Object struct {
	Name    string // slash-separated, and relative to the store
	Size    int64
	Version string // changes when the file is written, as far as the store can tell
}

// A Store lists and reads files. It is safe for concurrent use.
//
// Its errors wrap fs.ErrNotExist for a missing file, and fs.ErrPermission or fs.ErrInvalid for other faults that a
// repeated request would have too. All other errors may be transient.
type Store interface {
	// String returns the path or the URL.
	String() string
	// Objects returns the files at any depth whose names begin with prefix.
	Objects(ctx context.Context, prefix string) ([]Object, error)
	// Range returns a reader of up to n bytes of a file from off on, and the version of the file.
	Range(ctx context.Context, name string, off, n int64) (content io.ReadCloser, version string, err error)
}
