package download

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Transfer is the download of one file. The bytes are appended to a partial file, from which a later transfer resumes. That file is
// renamed when it has been verified, so readers never see a part. If locks are local to a host, two transfers may share that file.
// Both write the same bytes at the same offsets, and only a corrupt file is truncated.
type Transfer struct {
	Path     string // the destination
	Part     string // the partial file, in the same directory
	Private  bool   // only this user may read the file
	Size     int64
	Check    func(content io.Reader) error // verifies the content, which may have one byte too many
	Progress func(done int64)
	Patience time.Duration // how long another process may hold the partial file without writing to it

	// Open returns the content from an offset, or from 0 if the source does not support offsets.
	Open func(from int64) (body io.ReadCloser, at int64, err error)
}

// InterruptedError means that a source stopped sending.
type InterruptedError struct {
	error
	Done int64 // bytes in the partial file
}

func (e InterruptedError) Unwrap() error { return e.error }

// corruptError means that the partial file is of no use.
type corruptError struct{ error }

// Lock waits until no other process uses the partial file, which they show by the lock file at path. That process may have completed the
// download. If it hangs, or if the file system has no locks, the transfer gets a partial file of its own.
func (t *Transfer) Lock(ctx context.Context, path string, log *slog.Logger) (release func() error, err error) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o777), os.MkdirAll(filepath.Dir(t.Part), 0o777)); err != nil {
		return nil, err
	}
	var written time.Time
	for waits, since := 0, time.Now(); waits == 0 || time.Since(since) <= t.Patience; waits++ {
		lock, err := files.Lock(path, os.O_CREATE)
		if errors.Is(err, errors.ErrUnsupported) {
			break
		} else if !errors.Is(err, files.ErrLocked) {
			return lock.Close, err
		}
		if info, err := os.Stat(t.Part); err == nil && !info.ModTime().Equal(written) {
			written, since = info.ModTime(), time.Now()
		}
		if waits == 20 {
			log.Info("waiting for another process that is downloading the file")
		}
		if !notify.Wait(ctx, nil, 50*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
	t.Part, release, err = files.Temp(t.Path)
	return release, err
}

// Run completes the download. It starts again if a resumed one is corrupt.
func (t *Transfer) Run(ctx context.Context) error {
	mode := fs.FileMode(0o666)
	if t.Private {
		mode = 0o600
	}
	part, err := os.OpenFile(t.Part, os.O_RDWR|os.O_CREATE, mode)
	if err != nil {
		return err
	}
	have, err := part.Seek(0, io.SeekEnd)
	if err == nil {
		err = t.complete(ctx, part, have)
	}
	if have > 0 && errors.As(err, new(corruptError)) {
		if err = part.Truncate(0); err == nil {
			err = t.complete(ctx, part, 0)
		}
	}
	size, _ := part.Seek(0, io.SeekEnd) // 0 after an error
	switch err = errors.Join(err, part.Close()); {
	case err == nil:
		err = files.Publish(t.Part, t.Path)
		if files.Exists(t.Path) {
			return files.IgnoreMissing(err) // another transfer has renamed it
		}
	case size == 0 || errors.As(err, new(corruptError)):
		return errors.Join(err, files.Remove(t.Part))
	}
	return err
}

// complete receives what follows the first bytes of the partial file, and verifies it.
func (t *Transfer) complete(ctx context.Context, part *os.File, have int64) error {
	t.Progress(have)
	if have < t.Size {
		body, done, err := t.Open(have)
		if err != nil {
			return err
		}
		defer body.Close() // only read from
		for ; err == nil && done <= t.Size; t.Progress(done) {
			n, failed := io.CopyN(io.NewOffsetWriter(part, done), body, min(t.Size+1-done, 256<<10))
			done += n
			err = failed
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
		if errors.As(err, new(*fs.PathError)) {
			return err
		} else if err != nil && err != io.EOF {
			return retry.Transient(InterruptedError{fmt.Errorf("after %d of %d bytes: %w", done, t.Size, err), done})
		}
	}
	if err := t.Check(io.NewSectionReader(part, 0, t.Size+1)); err != nil {
		return corruptError{err}
	}
	return part.Sync()
}
