package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Source reads packed data from a bucket. It is a pack.Source, like those in package dataset/pack for web servers and other nodes.
type Source struct {
	*Bucket
	Log *slog.Logger // is told of long waits; may be nil
}

// How long a request waits for the beginning of its answer.
const (
	wholeTimeout = 20 * time.Second // whole objects are read when the data is opened
	partTimeout  = 2 * time.Minute  // parts are read during training, which is worth more patience
)

// Whole returns an object of at most limit bytes that passes check.
func (s Source) Whole(ctx context.Context, name string, limit int64, check func(text []byte) error) (text []byte, err error) {
	err = s.read(ctx, name, minio.GetObjectOptions{}, wholeTimeout, func(r io.Reader, size int64) (err error) {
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
	return len(dst), s.read(ctx, name, opts, partTimeout, func(r io.Reader, _ int64) error {
		if n, err := io.ReadFull(r, dst); err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err)
		}
		return retry.Final(check(len(dst)))
	})
}

// mentionLongRead logs the wait for the rest of an answer, unless the timer is stopped in time.
func (s Source) mentionLongRead(name string) *time.Timer {
	return time.AfterFunc(wholeTimeout, func() {
		if s.Log != nil {
			s.Log.Info(fmt.Sprintf("waiting for %s to send the rest of %s", s.Bucket, name))
		}
	})
}

// read requests an object and passes it to use, until that succeeds or retrying would not help. Each request retries on its own if the
// service is busy.
func (s Source) read(ctx context.Context, name string, opts minio.GetObjectOptions, timeout time.Duration, use func(r io.Reader, size int64) error) error {
	wait, ctx := retry.NewWait(ctx, s.String(), s.Log)
	defer wait.Close()
	return retry.Do(ctx, 500*time.Millisecond, func() error {
		var body io.ReadCloser
		var info minio.ObjectInfo
		err := wait.For(timeout, func() (err error) {
			body, info, err = s.get(ctx, name, opts)
			return err
		})
		if err == nil {
			defer body.Close() // only read from
			defer s.mentionLongRead(name).Stop()
			err = use(body, info.Size)
		}
		for _, kind := range []error{fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrInvalid, errors.ErrUnsupported} {
			if errors.Is(err, kind) {
				return retry.Final(err)
			}
		}
		return err
	})
}
