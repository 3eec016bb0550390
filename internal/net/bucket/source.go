package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/sys/notify"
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
			return final{fmt.Errorf("size %d exceeds the limit of %d bytes", size, limit)}
		}
		if text, err = io.ReadAll(io.LimitReader(r, size)); err != nil {
			return err
		}
		return asFinal(check(text))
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
		return asFinal(check(len(dst)))
	})
}

// final is a permanent error.
type final struct{ error }

func (e final) Unwrap() error { return e.error }

func asFinal(err error) error {
	if err == nil {
		return nil
	}
	return final{err}
}

// again calls f up to four times. Each call retries on its own if the service is busy.
func (s Source) again(ctx context.Context, f func() error) error {
	for n, pause := 1, 500*time.Millisecond; ; n, pause = n+1, 2*pause {
		err := f()
		if err == nil || n == 4 || ctx.Err() != nil || errors.As(err, new(final)) || Lasting(err) {
			return err
		}
		notify.Wait(ctx, nil, pause)
	}
}

// Lasting reports whether an error is permanent, so that retrying would not help.
func Lasting(err error) bool {
	for _, kind := range []error{fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrInvalid, errors.ErrUnsupported} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}
