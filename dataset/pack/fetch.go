package pack

import (
	"context"
	"errors"
	"fmt"
)

// Fetch downloads all blocks that are not local, so that the pack no longer needs its source. Records can be read meanwhile. Fetch
// fails at once if the cache is too small for the pack.
func (r *Reader) Fetch(ctx context.Context) error {
	if c, limited := r.store.(*blockCache); limited && len(c.owner) < len(r.index.Blocks) {
		return fmt.Errorf("the cache has room for %d of %d bytes", int64(len(c.owner))*c.size, int64(len(r.index.Blocks))*c.size)
	}
	if err := r.Verify(ctx, nil); err != nil {
		return err
	}
	for b := range r.index.Blocks {
		if r.store.wants(b) { // Keep.Warn has received the cause
			return errors.New("not all blocks could be written to the cache")
		}
	}
	return nil
}
