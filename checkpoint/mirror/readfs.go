package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// readFS lets a checkpoint.Store read from Objects. It hides directories without a manifest, which are being written or removed.
//
// A Store treats any failed read as corruption and falls back to an older checkpoint. Reads are therefore retried while the service is
// unavailable, and err records the first one that finally failed, after which the Store's results are meaningless.
type readFS struct {
	caller  context.Context
	log     *slog.Logger
	ctx     context.Context // of wait
	wait    *retry.Wait
	objects Objects
	timeout time.Duration // how long to retry a failing read; a read without an answer gets at least startTimeout
	err     error
}

func newReadFS(ctx context.Context, cfg Config, timeout time.Duration) *readFS {
	f := &readFS{caller: cfg.limitPatience(ctx), log: cfg.Log, objects: cfg.Objects, timeout: timeout}
	f.renewWait()
	return f
}

func (f *readFS) renewWait() { f.wait, f.ctx = retry.NewWait(f.caller, f.objects.String(), f.log) }

func (f *readFS) close() { f.wait.Close() }

// rel returns the name of an object for a path of the Store.
func (f *readFS) rel(path string) string {
	return strings.Trim(strings.TrimPrefix(path, f.objects.String()), "/")
}

// try retries a read until it succeeds, fails permanently or times out.
func (f *readFS) try(read func() error) error {
	if f.err != nil {
		return f.err
	}
	err := retry.Await(f.caller, awaited, func() error {
		if f.ctx.Err() != nil { // silence ends a Wait
			f.renewWait()
		}
		return persist(f.ctx, f.wait, f.timeout, read)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.err = err
	}
	return err
}

// ReadDir implements checkpoint.FS.
func (f *readFS) ReadDir(dir string) (names []string, err error) {
	prefix := f.rel(dir)
	if prefix != "" {
		prefix += "/"
	}
	var all []Object
	err = f.try(func() error {
		all, err = f.objects.List(f.ctx, prefix)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, o := range complete(all) {
		name, _, _ := strings.Cut(strings.TrimPrefix(o.Name, prefix), "/")
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil, &fs.PathError{Op: "list", Path: dir, Err: fs.ErrNotExist}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// complete returns the objects of checkpoints that have a manifest.
func complete(all []Object) []Object {
	has := map[string]bool{}
	for _, o := range all {
		if path.Base(o.Name) == checkpoint.ManifestName {
			has[path.Dir(o.Name)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(o Object) bool { return !has[path.Dir(o.Name)] })
}

// Open implements checkpoint.FS.
func (f *readFS) Open(path string) (io.ReadCloser, int64, error) {
	r := &resumingReader{fs: f, name: f.rel(path)}
	var size int64
	err := f.try(func() (err error) {
		r.body, size, err = f.objects.Get(f.ctx, r.name, 0)
		return err
	})
	r.left = size
	return r, size, err
}

// resumingReader reads an object and resumes at the same offset after a broken connection.
type resumingReader struct {
	fs   *readFS
	name string
	body io.ReadCloser // nil after an error
	off  int64
	left int64
}

func (r *resumingReader) Read(b []byte) (n int, err error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	err = r.fs.try(func() error {
		if r.body == nil {
			body, _, err := r.fs.objects.Get(r.fs.ctx, r.name, r.off)
			if err != nil {
				return err
			}
			r.body = body
		}
		n, err = r.body.Read(b)
		if n > 0 || err == nil {
			return nil // an error recurs on the next read
		}
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		_ = r.body.Close() // the error from Read is more informative
		r.body = nil
		return fmt.Errorf("read %s/%s: after %d of %d bytes: %w", r.fs.objects, r.name, r.off, r.off+r.left, err)
	})
	r.off += int64(n)
	r.left -= int64(n)
	return n, err
}

func (r *resumingReader) Close() error {
	if r.body == nil {
		return nil
	}
	return r.body.Close()
}

// --- the Store only reads, so these are never called ---

var errReadOnly = fmt.Errorf("a remote checkpoint store is read-only; use a Mirror to write to it: %w", errors.ErrUnsupported)

func (f *readFS) Mkdir(string) error { return errReadOnly }
func (f *readFS) MkdirTemp(string, string) (string, io.Closer, error) {
	return "", nil, errReadOnly
}
func (f *readFS) Abandoned(string) (bool, error)         { return false, errReadOnly }
func (f *readFS) Create(string) (checkpoint.File, error) { return nil, errReadOnly }
func (f *readFS) Rename(string, string) error            { return errReadOnly }
func (f *readFS) SyncDir(string) error                   { return errReadOnly }
func (f *readFS) RemoveAll(string) error                 { return errReadOnly }

// persist calls f until it succeeds, fails permanently or times out. ctx is that of wait. If the limit of wait cuts an
// attempt short, the error has that of the attempt before.
func persist(ctx context.Context, wait *retry.Wait, timeout time.Duration, f func() error) error {
	var previous error
	policy := retry.Policy{Pause: firstPause, MaxPause: longestPause, Limit: timeout}
	policy.Pausing = func(err error, pause time.Duration) time.Duration {
		previous = err
		return withJitter(pause)
	}
	return wait.For(max(timeout, startTimeout), func() error {
		err := policy.Do(ctx, func() error { return retry.Classify(f()) })
		if err != nil && errors.As(context.Cause(ctx), new(*retry.SilenceError)) {
			return cmp.Or(previous, err)
		}
		return err
	})
}
