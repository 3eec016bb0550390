package dataset

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A guardedSource is a split of packed data in a bucket. While the bucket fails, it reads blocks from other nodes.
type guardedSource struct {
	Source
	guard *access.Guard
	index string // under which a [Share] serves the split
}

// A corruptError is the error of a block that fails its check.
type corruptError struct{ error }

func (e corruptError) Unwrap() error { return e.error }

// newPackedGuard returns the guard of packed data. Only a node that trains waits there.
func newPackedGuard(log *slog.Logger) (guard *access.Guard) {
	patience := func(err error) time.Duration {
		switch {
		case errors.As(err, new(corruptError)), errors.Is(err, fs.ErrNotExist), guard.Lender() == nil:
			return 0
		case retry.IsTransient(err):
			return access.Forever
		}
		return access.Minutes
	}
	return access.NewGuard(patience, log)
}

// servedKey marks the context of a read for another node.
type servedKey struct{}

// Part implements [Source].
func (s guardedSource) Part(
	ctx context.Context, name string, off int64, dst []byte, check func(int) error,
) (int, error) {
	var length int
	checked := func(n int) error {
		length = n
		if err := check(n); err != nil {
			return corruptError{err}
		}
		return nil
	}
	own := func(ctx context.Context) error {
		_, err := s.Source.Part(ctx, name, off, dst, checked)
		return err
	}
	var err error
	if ctx.Value(servedKey{}) != nil {
		err = s.guard.Serve(ctx, own)
	} else {
		err = s.guard.Do(ctx, &access.Request{
			What:   name,
			Own:    func() error { return own(ctx) },
			Borrow: func(l supply.Lender) error { return l(ctx, s.index+"/"+name, off, dst, checked) },
		})
	}
	return length, err
}

// guardedCache is the [supply.Cache] of packed data in a bucket.
type guardedCache struct {
	supply.Cache
	guard *access.Guard
}

func (c guardedCache) BorrowFrom(l supply.Lender) { c.guard.BorrowFrom(l) }

func (c guardedCache) Activity() supply.Activity { return c.guard.Activity() }

// Supply is for package supply.
func (d *packed) Supply() supply.Supply { return supplyOf(d) }
