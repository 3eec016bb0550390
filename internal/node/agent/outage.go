package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A file server may restart, and a disk may fail for a moment. So a node repeats the reads of its data, and the reads
// and writes of its checkpoints, until outageLimit. Package journal repeats its own writes.
const (
	outageLimit   = 30 * time.Second
	minRetryPause = 10 * time.Millisecond
	maxRetryPause = time.Second
)

// A retrier repeats one kind of operation during an outage. It is safe for concurrent use.
type retrier struct {
	action      string // as in "read the data"
	isTransient func(error) bool
	limit       time.Duration
	log         *slog.Logger

	running atomic.Pointer[retrying] // nil unless an operation is being repeated
}

type retrying struct {
	cause    error
	deadline time.Time
}

func (a *agent) newRetrier(action string, isTransient func(error) bool) *retrier {
	return &retrier{action: action, isTransient: isTransient, limit: a.cfg.outageLimit, log: a.log}
}

// retry takes the result of an operation, and calls again while that is a transient error. It returns the last result.
func (r *retrier) retry(ctx context.Context, err error, again func() error) error {
	if err == nil || !r.isTransient(err) || ctx.Err() != nil {
		return err
	}
	r.log.Warn(fmt.Sprintf("cannot %s; retrying for up to %s", r.action, r.limit), "error", err)
	defer r.running.Store(nil)
	deadline := time.Now().Add(r.limit)
	policy := retry.Policy{Pause: minRetryPause, MaxPause: maxRetryPause, Limit: r.limit, Retries: r.isTransient}
	return policy.Do(ctx, func() error {
		r.running.Store(&retrying{err, deadline})
		err = again()
		return err
	})
}

// do calls op, and retries it.
func (r *retrier) do(ctx context.Context, op func() error) error { return r.retry(ctx, op(), op) }

// failure returns the error of an operation that is being repeated, or nil. A retry that hangs beyond the limit does
// not count.
func (r *retrier) failure() error {
	if op := r.running.Load(); op != nil && time.Now().Before(op.deadline) {
		return op.cause
	}
	return nil
}

// isUnreadable reports whether a file or a server has failed to deliver data, unlike one that has delivered invalid
// data. A file may be missing or too short because it is being copied again.
func isUnreadable(err error) bool {
	failed := errors.As(err, new(*fs.PathError)) || errors.As(err, new(net.Error)) || retry.IsTransient(err)
	cutShort := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return (failed || cutShort) && !errors.Is(err, supply.ErrBroken)
}

// retryingFS retries the operations that only read. A Store would take an unreadable checkpoint for a corrupt one, and
// resume from an older one.
type retryingFS struct {
	checkpoint.FS
	ctx   context.Context
	reads *retrier
}

func (a *agent) retrying(fsys checkpoint.FS) checkpoint.FS {
	return retryingFS{fsys, a.ctx, a.newRetrier("read the checkpoints", disk.IsTransient)}
}

// ReadDir implements checkpoint.FS.
func (f retryingFS) ReadDir(path string) (names []string, err error) {
	err = f.reads.do(f.ctx, func() (err error) {
		names, err = f.FS.ReadDir(path)
		return err
	})
	return names, err
}

// Open implements checkpoint.FS.
func (f retryingFS) Open(path string) (r io.ReadCloser, size int64, err error) {
	err = f.reads.do(f.ctx, func() (err error) {
		r, size, err = f.FS.Open(path)
		return err
	})
	if file, ok := r.(io.ReadSeekCloser); ok && err == nil {
		r = &retryingFile{fs: f, path: path, file: file}
	}
	return r, size, err
}

// retryingFile opens its file again after an error, since a descriptor may not outlive the restart of a server.
type retryingFile struct {
	fs     retryingFS
	path   string
	file   io.ReadSeekCloser
	offset int64
}

func (f *retryingFile) Read(b []byte) (n int, err error) {
	read := func() error {
		n, err = f.file.Read(b)
		f.offset += int64(n)
		if n > 0 {
			return nil // the next call meets the error again
		}
		return err
	}
	err = f.fs.reads.retry(f.fs.ctx, read(), func() error {
		if err := f.reopen(); err != nil {
			return err
		}
		return read()
	})
	return n, err
}

func (f *retryingFile) reopen() error {
	r, _, err := f.fs.FS.Open(f.path)
	if err != nil {
		return err
	}
	file := r.(io.ReadSeekCloser) // as it was the first time
	if _, err := file.Seek(f.offset, io.SeekStart); err != nil {
		return errors.Join(err, file.Close())
	}
	_ = f.file.Close() // it was only read, and has failed
	f.file = file
	return nil
}

func (f *retryingFile) Seek(offset int64, whence int) (int64, error) {
	offset, err := f.file.Seek(offset, whence)
	if err == nil {
		f.offset = offset
	}
	return offset, err
}

func (f *retryingFile) Close() error { return f.file.Close() }
