package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// An Inbox gives a node the heads of all batches, and the parts that it asks for. It reads ahead by the node's latest
// forecast. It is safe for concurrent use.
//
// One goroutine reads heads, and another one parts. So no part is read twice, and a part that the node waits for is
// behind at most one round of reading ahead.
type Inbox struct {
	*route
	layout   *batches.Layout
	programs programs // only loadHeads uses them
	changed  notify.Broadcast

	mu       sync.Mutex
	wanted   uint64           // the batch of the latest call of Peek
	forecast batches.Forecast // from that batch on; zero before the first call
	queue    []*batches.Batch // from that batch on, as far as the heads have arrived
	failure  error            // of the batch after the queue
	demand   *demand          // nil unless the node waits for parts
	isStuck  bool             // reading ahead has failed since the latest call of Peek
}

// A demand is a call of Fetch.
type demand struct {
	parts []batches.Part
	err   error
}

// An inbox reads further ahead than its forecast says, until it has so many bytes or batches. What it has read is
// wasted if the shares of the nodes change.
const (
	bytesAhead   = 2 << 20
	batchesAhead = 256
)

// largestPartAhead limits the bytes of a part that is read ahead. A head only declares that size, so a larger part gets
// its memory once the node has accepted the batch and asks for the part.
const largestPartAhead = 256 << 20

// New returns the inbox of a node. The caller calls Run.
func New(cfg Config, layout *batches.Layout) *Inbox {
	return &Inbox{route: newRoute(cfg), layout: layout}
}

// Run reads the feed until ctx ends.
func (in *Inbox) Run(ctx context.Context) {
	defer in.route.close()
	var running sync.WaitGroup
	for _, load := range []func(context.Context) bool{in.loadHeads, in.loadParts} {
		running.Go(func() {
			for ctx.Err() == nil {
				if changed := in.changed.Next(); !load(ctx) {
					notify.Wait(ctx, changed, 0)
				}
			}
		})
	}
	running.Wait()
}

// Peek returns a batch, or nil if its head has not arrived. The batch may lack any part. The node may ask for any
// batch, but the next one arrives fastest.
func (in *Inbox) Peek(number uint64, forecast batches.Forecast) (*batches.Batch, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if number != in.wanted || forecast != in.forecast {
		defer in.changed.Send()
		if skipped := number - in.wanted; number >= in.wanted && skipped <= uint64(len(in.queue)) {
			in.queue = slices.Delete(in.queue, 0, int(skipped))
		} else { // after a rollback, or a copy of the state
			in.queue, in.failure = nil, nil
		}
		in.wanted, in.forecast, in.isStuck = number, forecast, false
	}
	return in.first()
}

// first returns the wanted batch, if it has arrived. The caller holds the lock.
func (in *Inbox) first() (*batches.Batch, error) {
	if len(in.queue) > 0 {
		return in.queue[0], nil
	}
	if in.failure != nil {
		return nil, fmt.Errorf("batch %d of the feed: %w", in.wanted, in.failure)
	}
	return nil, nil
}

// Await waits until ctx ends for the batch for which Peek has last returned nil.
func (in *Inbox) Await(ctx context.Context) (b *batches.Batch, err error) {
	ended := in.await(ctx, func() bool {
		b, err = in.first()
		return b != nil || err != nil
	})
	return b, errors.Join(ended, err)
}

// Fetch asks for some parts in place of those of any earlier call. The result waits for them until its context ends.
func (in *Inbox) Fetch(parts []batches.Part) (await func(context.Context) error) {
	d := &demand{parts: parts}
	in.mu.Lock()
	in.demand = d
	in.mu.Unlock()
	in.changed.Send()
	return func(ctx context.Context) (err error) {
		ended := in.await(ctx, func() bool {
			err = d.err
			return err != nil || len(d.missing()) == 0
		})
		in.mu.Lock()
		defer in.mu.Unlock()
		if in.demand == d {
			in.demand = nil
		}
		return errors.Join(ended, err)
	}
}

// missing returns the parts that are still to be read. d may be nil.
func (d *demand) missing() []batches.Part {
	if d == nil || d.err != nil {
		return nil
	}
	return batches.Missing(slices.Clone(d.parts))
}

// await calls isDone under the lock after each change, until it reports true or ctx ends.
func (in *Inbox) await(ctx context.Context, isDone func() bool) error {
	for ctx.Err() == nil {
		changed := in.changed.Next()
		in.mu.Lock()
		done := isDone()
		in.mu.Unlock()
		if done {
			return nil
		}
		notify.Wait(ctx, changed, 0)
	}
	return context.Cause(ctx)
}

// loadHeads extends the queue, and reports whether it has had to.
func (in *Inbox) loadHeads(ctx context.Context) bool {
	number, isNeeded := in.nextHead()
	if !isNeeded {
		return false
	}
	var heads []*batches.Batch
	err := in.try(ctx, func(from origin) (err error) {
		if heads, err = in.readHeads(ctx, from, number); heads != nil {
			return nil // the next call begins with the batch that has failed
		}
		return err
	})
	in.mu.Lock()
	defer in.mu.Unlock()
	if number == in.wanted+uint64(len(in.queue)) && (heads != nil || err != nil) {
		in.queue, in.failure = append(in.queue, heads...), err
		in.changed.Send()
	}
	return true
}

// nextHead returns the batch after the queue, and whether to read its head now.
func (in *Inbox) nextHead() (number uint64, isNeeded bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var size int64
	for _, b := range in.queue {
		size += b.HeadBytes()
	}
	isShort := len(in.queue) <= in.forecast.Ahead || len(in.queue) < batchesAhead && size < bytesAhead
	return in.wanted + uint64(len(in.queue)), isShort && in.failure == nil && in.forecast != batches.Forecast{}
}

// readHeads returns some consecutive batches from a number on, or none if the writer has not got there. It ends once it
// has copied bytesAhead of programs, since each batch keeps its program in memory. It also ends before an error, and
// returns the batches so far with that error.
func (in *Inbox) readHeads(ctx context.Context, from origin, number uint64) (heads []*batches.Batch, err error) {
	outlines, err := from.outlines(ctx, number)
	enough := in.programs.copied + bytesAhead
	for _, o := range outlines {
		block, err := o.decode(in.layout)
		if err != nil {
			return heads, err
		}
		if !block.Has(number) {
			return heads, fmt.Errorf("got %s for batch %d", o.Path, number)
		}
		for ; number < block.End; number++ {
			b := block.Batch(number)
			if err := in.programs.complete(ctx, from, o, b); err != nil {
				return heads, err
			}
			heads = append(heads, b)
			if in.programs.copied >= enough {
				return heads, nil
			}
		}
	}
	return heads, err
}

// loadParts reads the parts that the node waits for, or else the next ones of its forecast. It reports whether any were
// missing. A failure counts only once the node asks for the part.
func (in *Inbox) loadParts(ctx context.Context) bool {
	in.mu.Lock()
	d := in.demand
	parts := d.missing()
	if len(parts) == 0 {
		d, parts = nil, in.partsAhead(largestPartAhead)
	}
	in.mu.Unlock()
	if len(parts) == 0 {
		return false
	}
	err := in.try(ctx, func(from origin) error { return fill(ctx, from, batches.Missing(slices.Clone(parts))) })
	in.mu.Lock()
	defer in.mu.Unlock()
	if d != nil {
		d.err = err
	}
	in.isStuck = in.isStuck || err != nil
	in.changed.Send()
	return true
}

// partsAhead returns the next round of missing parts of the forecast, without those of more than largest bytes. The
// caller holds the lock.
func (in *Inbox) partsAhead(largest int64) (round []batches.Part) {
	var ahead, missing int64 // bytes
	f := in.forecast
	for i, b := range in.queue {
		if in.isStuck || missing >= bytesAhead || i > f.Ahead && ahead >= bytesAhead {
			break
		}
		for _, p := range f.Parts(b) {
			size := p.Bytes()
			ahead += size
			if !p.HasArrived() && size <= largest {
				round, missing = append(round, p), missing+size
			}
		}
		f = f.After(b)
	}
	return round
}
