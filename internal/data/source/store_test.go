package source

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A faultyStore gives the same answer to each request.
type faultyStore struct {
	objects.Store
	body io.Reader
	err  error
}

func (s faultyStore) Range(context.Context, string, int64, int64) (io.ReadCloser, string, error) {
	return io.NopCloser(s.body), "", s.err
}

func TestOnlyAnOutageOfAServiceIsAwaited(t *testing.T) {
	ofDisk := &fs.PathError{Op: "read", Path: "a", Err: syscall.EIO}
	for name, c := range map[string]struct {
		store faultyStore
		want  error // nil for a wait
	}{
		"cut off":           {faultyStore{body: iotest.ErrReader(io.ErrUnexpectedEOF)}, nil},
		"disk, at the open": {faultyStore{err: ofDisk}, ofDisk},
		"disk, at a read":   {faultyStore{body: iotest.ErrReader(ofDisk)}, ofDisk},
		"emptied":           {faultyStore{body: strings.NewReader("")}, errModified},
		"shortened":         {faultyStore{body: strings.NewReader("ab")}, errModified},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(retry.WithPatience(t.Context(), slog.New(slog.DiscardHandler)), time.Hour)
			defer cancel()
			_, err := io.ReadAll(&objectReader{ctx: ctx, store: c.store, name: "a", end: 4})
			if hasWaited := ctx.Err() != nil; hasWaited != (c.want == nil) || !hasWaited && !errors.Is(err, c.want) {
				t.Errorf("%s: got %v (waited: %v), want %v", name, err, hasWaited, c.want)
			}
			if got := retry.IsTransient(err); got == errors.Is(c.want, errModified) {
				t.Errorf("%s: transient is %v for %v", name, got, err)
			}
		})
	}
}
