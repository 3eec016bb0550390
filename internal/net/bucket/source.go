package bucket

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Source reads packed data from a bucket. It is a pack.Source, like those in package internal/data/pack for web servers and other nodes.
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
	use := func(r io.Reader, size int64) (err error) {
		if size > limit {
			return fmt.Errorf("size %d exceeds the limit of %d bytes", size, limit)
		}
		if text, err = io.ReadAll(io.LimitReader(r, size)); err != nil {
			return retry.Transient(err)
		}
		return check(text)
	}
	err = retry.Await(ctx, "data", func() error { return s.read(ctx, name, minio.GetObjectOptions{}, wholeTimeout, use) })
	return text, err
}

// Part fills dst with the bytes of an object starting at off, and passes their number to check.
// Unlike Whole, it never awaits the end of an outage, since its caller can ask other nodes.
func (s Source) Part(ctx context.Context, name string, off int64, dst []byte, check func(n int) error) (int, error) {
	var opts minio.GetObjectOptions
	if err := opts.SetRange(off, off+int64(len(dst))-1); err != nil {
		return 0, err
	}
	return len(dst), s.read(ctx, name, opts, partTimeout, func(r io.Reader, size int64) error {
		if size >= 0 && size < int64(len(dst)) {
			return fmt.Errorf("the object ends after %d of %d bytes", size, len(dst))
		}
		if n, err := io.ReadFull(r, dst); err != nil {
			return retry.Transient(fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err))
		}
		return check(len(dst))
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
	return retry.Briefly(500*time.Millisecond).Do(ctx, func() error {
		var body io.ReadCloser
		var info minio.ObjectInfo
		err := wait.For(timeout, func() (err error) {
			body, info, err = s.get(ctx, name, opts)
			return retry.Classify(err)
		})
		if err == nil {
			defer body.Close() // only read from
			defer s.mentionLongRead(name).Stop()
			err = use(body, info.Size)
		}
		return err
	})
}
