package pack

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Reader is a source of its local blocks. It verifies them before returning them, and downloads missing ones only
// after Relay.
var _ Source = (*Reader)(nil)

func (r *Reader) String() string { return r.dir }

// Whole implements Source.
func (r *Reader) Whole(_ context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	switch {
	case name == IndexName, name == IDsName && r.ids != nil, name == WeightsName && r.weights != nil, name == LengthsName && r.index.Lengths != nil:
		text, err := files.ReadRegular(filepath.Join(r.dir, name), limit)
		if err == nil {
			err = check(text)
		}
		return text, err
	}
	return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}

// Part implements Source for whole blocks. The error is fs.ErrNotExist if the first one is not
// local.
func (r *Reader) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	n, err := r.index.fillBlocks(name, off, dst, check, func(b int, block []byte) error {
		if err := r.store.block(b, block); err != nil {
			return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) && r.relays.Load() {
		return r.relay(ctx, name, off, dst, check)
	}
	return n, err
}

// fillBlocks fills dst with consecutive blocks, stopping at the first one that fails.
func (x *Index) fillBlocks(name string, off int64, dst []byte, check func(int) error, block func(b int, dst []byte) error) (n int, err error) {
	lo, hi, err := x.run(name, off, len(dst))
	if err != nil {
		return 0, err
	}
	if lo == hi {
		return 0, fmt.Errorf("%s: offset %d: the requested %d bytes are less than one block", name, off, len(dst))
	}
	for b := lo; b < hi; b++ {
		size := x.blockBytes(b)
		if err := block(b, dst[n:n+size]); err != nil {
			if b == lo {
				return 0, err
			}
			break
		}
		n += size
	}
	return n, check(n)
}
