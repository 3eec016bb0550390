package pack

import (
	"context"
	"fmt"
)

// Localize tells a reader from [OpenFrom] that its records are used in contiguous ranges, and only some ranges at a
// time. starts lists the first record of each range. At most the given number of ranges are in use, with the given
// number of records in all.
//
// A download then ends with its range. If the cache has room for the ranges in use, it evicts the oldest blocks, so
// each range is downloaded once while it is in use. Otherwise Localize returns the [Keep.Bytes] that would be enough.
func (r *Reader) Localize(starts []int, ranges, records int) (wanted int64) {
	x := r.index
	l := &locality{ends: make([]bool, len(x.Blocks))}
	for _, i := range starts {
		if i > 0 && i < x.Records {
			l.ends[(i-1)/x.PerBlock] = true
		}
	}
	if c, limited := r.store.(*blockCache); limited {
		blocks := min(len(x.Blocks), records/x.PerBlock+2*ranges) // a range has an incomplete block at each end
		l.evicts = blocks <= len(c.owner)
		c.rotateAll(l.evicts)
		if !l.evicts {
			wanted = int64(blocks) * c.size
		}
	}
	r.locality.Store(l)
	return wanted
}

// locality is the result of Localize.
type locality struct {
	ends   []bool // by block, whether a range ends in it
	evicts bool   // a download may evict blocks for those that it reads ahead
}

// readsAhead reports whether a download that has reached block b should continue with the next block.
func (r *Reader) readsAhead(b int) bool {
	switch l := r.locality.Load(); {
	case l != nil && l.ends[b]:
		return false
	case l != nil && l.evicts:
		return r.store.(*blockCache).where[b+1].Load() == 0
	}
	return r.store.wants(b + 1)
}

// Relay makes [Reader.Part] read the blocks that are not local from the source, without caching them. The source must
// not read from this reader in turn.
func (r *Reader) Relay() { r.relays.Store(r.from != nil) }

// relay is Part for blocks of the source. It verifies the first one.
func (r *Reader) relay(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	lo, hi, err := r.index.run(name, off, len(dst))
	if err != nil {
		return 0, err
	}
	size := 0
	for b := lo; b < hi; b++ {
		size += r.index.blockBytes(b)
	}
	n, err := r.from.src.Part(ctx, name, off, dst[:size], func(n int) error {
		if err := r.index.check(lo, dst[:min(n, r.index.blockBytes(lo))]); err != nil {
			return err
		}
		return check(n)
	})
	if err != nil {
		return 0, fmt.Errorf("%v: %s: offset %d: %w", r.from.src, name, off, err)
	}
	return n, nil
}
