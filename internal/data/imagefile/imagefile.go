// Package imagefile finds image files and decodes them to model inputs within a memory budget.
package imagefile

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// MaxBytes is the maximum size of an image file in bytes.
const MaxBytes = 256 << 20

// Decode decodes and resizes an image file into x, with values from 0 to 1.
func Decode(s *picture.Steps, file []byte, x []float32) error {
	if s.Levels != 0 {
		return decodeDeep(*s, file, x)
	}
	pixels := make([]byte, len(x))
	if err := s.Decode(file, pixels); err != nil {
		return err
	}
	kernel.Unit(x, pixels)
	return nil
}

// decodeDeep decodes a 16-bit grayscale image to values from 0 to 1.
func decodeDeep(s picture.Steps, file []byte, x []float32) error {
	pixels := make([]uint16, len(x))
	if err := s.DecodeDeep(file, pixels); err != nil {
		return err
	}
	for i, v := range pixels {
		x[i] = float32(v) / (1<<16 - 1)
	}
	return nil
}

const (
	// totalBytes is the total memory, in bytes, for images that are decoded concurrently. A larger image is decoded alone.
	totalBytes = 512 << 20
	// unreservedBytes is the size, in bytes, up to which an image is decoded without reserving memory.
	unreservedBytes = 16 << 20
)

// Budget bounds the memory used for decoding images. The zero value is ready to use.
type Budget struct {
	once  sync.Once
	free  *semaphore.Weighted
	limit int64 // limit for a single image
}

// Decode is like the function [Decode], but waits until enough memory is free.
func (r *Budget) Decode(ctx context.Context, s *picture.Steps, file []byte, x []float32) error {
	return r.reserve(ctx, s.Memory(file), func() error { return Decode(s, file, x) })
}

// reserve calls do, which needs some bytes, as soon as enough memory is free.
func (r *Budget) reserve(ctx context.Context, need int64, do func() error) error {
	if need <= unreservedBytes {
		return do()
	}
	r.once.Do(func() { r.free, r.limit = semaphore.NewWeighted(totalBytes), memlimit.Bytes() })
	if need > r.limit {
		return fmt.Errorf("decoding it needs %d MB of memory, but the process is limited to %d MB (use a smaller image)", need>>20, r.limit>>20)
	}
	taken := min(need, totalBytes)
	if err := r.free.Acquire(ctx, taken); err != nil {
		return err
	}
	defer r.free.Release(taken)
	runtime.GC() // otherwise the previous image would stay in memory with this one
	return do()
}

// Levels returns [picture.Steps.Levels] for n images: 0 unless some are 16-bit grayscale. read returns the contents of image i, or nil
// to skip it. Images that cannot be decoded are ignored.
func (r *Budget) Levels(ctx context.Context, log *diag.Log, images int, read func(i int) ([]byte, error)) (levels int, err error) {
	most, n := 0, 0
	err = parallel.Ordered(ctx, images, func(i int) (peak int, err error) {
		peak = -1
		file, err := read(i)
		if file == nil || err != nil {
			return peak, err
		}
		err = r.reserve(ctx, picture.Memory(file), func() error {
			if v, deep := picture.Peak(file); deep {
				peak = v
			}
			return nil
		})
		if err != nil {
			return -1, ctx.Err()
		}
		return peak, nil
	}, func(_, peak int) error {
		if peak >= 0 {
			n++
			most = max(most, peak)
		}
		return nil
	})
	if err != nil || n == 0 {
		return 0, err
	}
	levels = picture.LevelsFor(most)
	log.Note("16-bit grayscale images: %d, with values up to %d; full precision is kept, and the white level is %d", n, most, levels)
	return levels, nil
}
