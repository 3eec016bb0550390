package mirror

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"time"
)

// Objects is the object storage interface that a Mirror uses. Names are separated by slashes. Errors wrap fs.ErrNotExist for a missing
// object, and fs.ErrPermission or fs.ErrInvalid if a retry would fail in the same way. All other errors are considered transient.
type Objects interface {
	// String returns the URL of the objects, such as s3://bucket/prefix.
	String() string

	// List returns all objects whose names start with prefix, sorted by name.
	List(ctx context.Context, prefix string) ([]Object, error)

	// Get returns the content of an object from offset off, and the number of bytes.
	Get(ctx context.Context, name string, off int64) (io.ReadCloser, int64, error)

	// Stat returns the size of an object and the sum that was passed to Put, or "" if that is unknown.
	Stat(ctx context.Context, name string) (size int64, sum string, err error)

	// Put atomically creates or replaces an object.
	Put(ctx context.Context, name string, content io.Reader, size int64, sum string) error

	// PutNew creates an object. If it exists, the error wraps fs.ErrExist. If the service does not support conditional writes, the
	// error wraps errors.ErrUnsupported, or the object is replaced.
	PutNew(ctx context.Context, name string, content []byte) error

	// Delete removes an object. It returns nil if the object does not exist.
	Delete(ctx context.Context, name string) error

	// DeleteParts aborts incomplete multipart uploads that started before the given time, for objects whose names match.
	DeleteParts(ctx context.Context, before time.Time, match func(name string) bool) error
}

// Object is an object in a listing.
type Object struct {
	Name     string
	Size     int64 // bytes
	Modified time.Time
}

// permanent reports whether a retry would fail with the same error.
func permanent(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) || errors.Is(err, fs.ErrNotExist)
}

// transient reports whether the cause of an error may go away while the process runs. Rejected credentials may be renewed.
func transient(err error) bool { return !permanent(err) || errors.Is(err, fs.ErrPermission) }
