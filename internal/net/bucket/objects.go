package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/format/objects"
)

var _ objects.Store = (*Bucket)(nil)

// Objects implements [objects.Store].
func (b *Bucket) Objects(ctx context.Context, prefix string) (all []objects.Object, err error) {
	err = b.each(ctx, prefix, func(name string, o minio.ObjectInfo) {
		all = append(all, objects.Object{Name: name, Size: o.Size, Version: versionOf(o)})
	})
	return all, err
}

// Range implements [objects.Store].
func (b *Bucket) Range(ctx context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	var opts minio.GetObjectOptions
	if err := opts.SetRange(off, off+n-1); err != nil {
		return nil, "", fmt.Errorf("%w: %w", err, fs.ErrInvalid)
	}
	r, info, err := b.get(ctx, name, opts)
	if a, ok := errors.AsType[minio.ErrorResponse](err); ok && a.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return io.NopCloser(strings.NewReader("")), "", nil // the object ends before off
	}
	if err != nil {
		return nil, "", err
	}
	return r, versionOf(info), nil
}

// versionOf returns the ETag of an object, or else the second of its last change. A gateway has no ETag for a file that
// was written to its disk directly.
func versionOf(o minio.ObjectInfo) string {
	return cmp.Or(strings.Trim(o.ETag, `"`), fmt.Sprint(o.LastModified.Unix()))
}
