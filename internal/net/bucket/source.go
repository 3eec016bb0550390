package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Source reads packed data from a bucket. It is a pack.Source, like those in package dataset/pack for web servers and other nodes.
type Source struct{ *Bucket }

// Whole returns an object of at most limit bytes that passes check.
func (s Source) Whole(ctx context.Context, name string, limit int64, check func(text []byte) error) (text []byte, err error) {
	err = s.again(ctx, func() error {
		r, size, err := s.Get(ctx, name, 0)
		if err != nil {
			return err
		}
		defer r.Close() // only read from
		if size > limit {
			return retry.Final(fmt.Errorf("size %d exceeds the limit of %d bytes", size, limit))
		}
		if text, err = io.ReadAll(io.LimitReader(r, size)); err != nil {
			return err
		}
		return retry.Final(check(text))
	})
	return text, err
}

// Part fills dst with the bytes of an object starting at off, and passes their number to check.
func (s Source) Part(ctx context.Context, name string, off int64, dst []byte, check func(n int) error) (int, error) {
	var opts minio.GetObjectOptions
	if err := opts.SetRange(off, off+int64(len(dst))-1); err != nil {
		return 0, err
	}
	return len(dst), s.again(ctx, func() error {
		r, _, err := s.get(ctx, name, opts)
		if err != nil {
			return err
		}
		defer r.Close() // only read from
		if n, err := io.ReadFull(r, dst); err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err)
		}
		return retry.Final(check(len(dst)))
	})
}

// again calls f until it succeeds or retrying would not help. Each call retries on its own if the service is busy.
func (s Source) again(ctx context.Context, f func() error) error {
	return retry.Do(ctx, 500*time.Millisecond, func() error {
		err := f()
		for _, kind := range []error{fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrInvalid, errors.ErrUnsupported} {
			if errors.Is(err, kind) {
				return retry.Final(err)
			}
		}
		return err
	})
}
