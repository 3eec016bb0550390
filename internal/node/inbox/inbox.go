package inbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// An Inbox gives a node the batches of its store. It reads and verifies one block ahead. It is safe for concurrent use.
type Inbox struct {
	store  *Store
	layout *batches.Layout
	wanted atomic.Uint64 // the batch of the latest call of Batch
	wake   notify.Signal // for Load

	lacking atomic.Pointer[uint64] // a batch that Load has not found in the store; nil once Mirror has taken it

	mu      sync.Mutex
	blocks  []*batches.Block // the one with the wanted batch and the next one, as far as they are loaded
	failure error            // of the wanted batch
	loaded  notify.Broadcast
}

// New returns an inbox whose node needs a batch next. The caller runs Load and Mirror.
func New(store *Store, layout *batches.Layout, next uint64) *Inbox {
	in := &Inbox{store: store, layout: layout, wake: notify.NewSignal()}
	in.wanted.Store(next)
	return in
}

// Server returns the server from which other nodes may copy.
func (in *Inbox) Server() Server { return Server{in.store, in.layout} }

// Peek is like Batch, but returns nil instead of waiting.
func (in *Inbox) Peek(number uint64) (*batches.Batch, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.wanted.Swap(number) != number {
		in.failure = nil
	}
	for len(in.blocks) > 0 && !in.blocks[0].Has(number) {
		in.blocks[0] = nil
		in.blocks = in.blocks[1:]
	}
	if len(in.blocks) < 2 {
		in.wake.Send()
	}
	if len(in.blocks) == 0 {
		return nil, in.failure
	}
	return in.blocks[0].Batch(number), nil
}

// Batch waits for a batch until ctx ends. The node may ask for any batch, but the next one arrives fastest.
func (in *Inbox) Batch(ctx context.Context, number uint64) (*batches.Batch, error) {
	for ctx.Err() == nil {
		loaded := in.loaded.Next()
		if b, err := in.Peek(number); b != nil || err != nil {
			return b, err
		}
		notify.Wait(ctx, loaded, 0)
	}
	return nil, context.Cause(ctx)
}

// Load reads blocks into memory until ctx ends.
func (in *Inbox) Load(ctx context.Context) {
	for notify.Wait(ctx, in.wake, 0) {
		for number, isNeeded := in.nextToLoad(); isNeeded && ctx.Err() == nil; number, isNeeded = in.nextToLoad() {
			block, err := in.load(ctx, number)
			if errors.Is(err, fs.ErrNotExist) {
				in.lacking.Store(new(number))
			} else if !in.accept(number, block, err) {
				break
			}
		}
	}
}

// nextToLoad returns the first batch that is not in memory, unless enough blocks are.
func (in *Inbox) nextToLoad() (number uint64, isNeeded bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.blocks) == 0 {
		return in.wanted.Load(), in.failure == nil
	}
	return in.blocks[0].End, len(in.blocks) == 1
}

// load waits only for a moment, since the node may want another batch by then.
func (in *Inbox) load(ctx context.Context, number uint64) (*batches.Block, error) {
	ctx, cancel := context.WithTimeout(ctx, longestAwait)
	defer cancel()
	e, err := in.store.await(ctx, number)
	if err != nil {
		return nil, err
	}
	return in.store.read(e, in.layout)
}

// accept records the result of loading the block of a batch, and reports whether to continue. An error counts only
// once the node wants that batch.
func (in *Inbox) accept(number uint64, block *batches.Block, err error) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	defer in.loaded.Send()
	wanted := in.wanted.Load()
	switch {
	case err != nil && number == wanted:
		in.failure = fmt.Errorf("batch %d of the feed: %w", number, err)
		// A stand-in is deleted, so that the node's next process asks for the block again.
		// The writer's block must stay, or that process would wait for it forever.
		if fault, ok := errors.AsType[*faultError](err); ok && in.store.hasCopies() {
			in.failure = errors.Join(in.failure, files.IgnoreMissing(files.Remove(fault.path)))
		}
	case err != nil:
	case len(in.blocks) == 0 && block.Has(wanted), len(in.blocks) == 1 && block.Has(in.blocks[0].End):
		in.blocks = append(in.blocks, block)
	}
	return err == nil
}

// Mirror copies blocks from other nodes until ctx ends. sources returns those nodes, beginning with the one that
// precedes this node in a ring. Waiting for that one first makes each node upload a block about once.
func (in *Inbox) Mirror(ctx context.Context, sources func() []Source, log *slog.Logger) {
	log, flush := repeat.Logger(log)
	defer flush()
	m := Mirror{Store: in.store}
	var next, lastWanted uint64
	var failingSince time.Time
	for ctx.Err() == nil {
		if wanted := in.wanted.Load(); wanted != lastWanted {
			if wanted < lastWanted || wanted > next { // after a rollback, or a copy of the state
				next = wanted
			}
			lastWanted = wanted
		}
		if lacking := in.lacking.Swap(nil); lacking != nil { // its copy may have been deleted
			next = *lacking
		}
		if why := in.store.rejected.Swap(nil); why != nil {
			log.Warn("a copy of a block of the feed is corrupt, and was deleted", "error", *why)
		}
		began, before := time.Now(), next
		var err error
		if next, err = m.copyFromAny(ctx, sources(), next); next != before || err == nil {
			failingSince = time.Time{}
		} else if failingSince.IsZero() {
			failingSince = began
		} else if time.Since(failingSince) > warnAfter && ctx.Err() == nil {
			log.Warn("cannot copy the feed from other nodes; the copy is retried", "error", err)
		}
		if pause := longestAwait/2 - time.Since(began); next == before && pause > 0 {
			notify.Wait(ctx, nil, pause)
		}
	}
}

// warnAfter is longer than gossip takes to drop a node that has died.
const warnAfter = 30 * time.Second

// copyFromAny is CopyNext for the first source that has the block.
func (m *Mirror) copyFromAny(ctx context.Context, sources []Source, number uint64) (next uint64, failures error) {
	ask := askAwait
	for _, from := range sources {
		next, err := m.copyNext(ctx, from, ask, number)
		if next != number {
			return next, err
		}
		ask, failures = askFind, errors.Join(failures, err)
	}
	return number, failures
}
