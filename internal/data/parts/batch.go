package parts

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A Batch holds some samples in memory. It reads consecutive samples at once.
type Batch struct {
	view    View
	digests []supply.Digest
	runs    []run // by their first sample
	records []byte
}

// A run is a stretch whose records are in a batch, from offset on.
type run struct {
	stretch
	offset int
}

// NewBatch returns an empty batch for samples of the view.
func (v View) NewBatch() *Batch { return &Batch{view: v} }

// Load implements [supply.Batch].
func (b *Batch) Load(ctx context.Context, samples []int) ([]supply.Digest, error) {
	b.digests, b.runs = b.digests[:0], b.runs[:0]
	size := b.view.Rows.Set.recordSize
	room := 0 // in the stretch of the last run
	for k, i := range samples {
		i = b.view.Index(i)
		if last := len(b.runs) - 1; room > 0 && i == b.runs[last].start+b.runs[last].n {
			b.runs[last].n++
			room--
			continue
		}
		s := b.view.Rows.from(i)
		room, s.n = s.n-1, 1
		b.runs = append(b.runs, run{s, k * size})
	}
	slices.SortFunc(b.runs, func(x, y run) int { return cmp.Compare(x.start, y.start) })
	b.records = slices.Grow(b.records[:0], len(samples)*size)[:len(samples)*size]
	err := b.read(ctx)
	return b.digests, err
}

// read reads the runs. The row groups that are not in the cache are loaded at the same time.
func (b *Batch) read(ctx context.Context) error {
	s := b.view.Rows.Set
	for at := range b.byGroup {
		defer s.expect(at)()
	}
	for at, runs := range b.byGroup {
		digest, err := s.read(ctx, at, runs, b.records)
		if err != nil {
			return err
		}
		b.digests = append(b.digests, supply.Digest{Group: at.group, Value: uint64(digest)})
	}
	return nil
}

// byGroup yields the runs that follow each other in one row group, with the stretch that covers them.
func (b *Batch) byGroup(yield func(stretch, []run) bool) {
	for rest := b.runs; len(rest) > 0; {
		at, n := rest[0].stretch, 1
		for ; n < len(rest) && rest[n].group == at.group && rest[n].position >= at.position; n++ {
			at.n = max(at.n, rest[n].position+rest[n].n-at.position)
		}
		if !yield(at, rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

// record returns the record of a sample, or nil if the batch does not have it. b may be nil.
func (b *Batch) record(rows *Rows, i int) []byte {
	if b == nil || b.view.Rows != rows {
		return nil
	}
	lo, hi := 0, len(b.runs)
	for lo < hi { // finds the first run after the sample
		if middle := (lo + hi) / 2; b.runs[middle].start <= i {
			lo = middle + 1
		} else {
			hi = middle
		}
	}
	if lo == 0 || i >= b.runs[lo-1].start+b.runs[lo-1].n {
		return nil
	}
	r, size := &b.runs[lo-1], rows.Set.recordSize
	return b.records[r.offset+(i-r.start)*size:][:size]
}

// Read fills x and y with sample i, and returns its ID. It takes the sample from b if that has it; b may be nil. The
// error is [supply.ErrSkipped] for a skipped row.
func (r *Rows) Read(ctx context.Context, b *Batch, i int, x, y []float32) (id uint64, err error) {
	return r.ID(i), r.withRecord(ctx, b, i, func(rec []byte) error { return r.unpack(i, rec, x, y) })
}

// Weight is like Read for the weight of a sample, which is 0 if its row is skipped. The set must have weights.
func (r *Rows) Weight(ctx context.Context, b *Batch, i int) (weight float32, err error) {
	err = r.withRecord(ctx, b, i, func(rec []byte) error {
		weight = weightOf(rec)
		return nil
	})
	return weight, err
}

// withRecord calls use with the record of sample i, from b or else from the cache.
func (r *Rows) withRecord(ctx context.Context, b *Batch, i int, use func(rec []byte) error) (err error) {
	if rec := b.record(r, i); rec != nil {
		return use(rec)
	}
	b, _ = r.Set.recent.Get().(*Batch)
	if b.record(r, i) == nil {
		if b, err = r.blockOf(ctx, i, cmp.Or(b, new(Batch))); err != nil {
			return err
		}
	}
	defer r.Set.recent.Put(b)
	return use(b.record(r, i))
}

// recentBlocks holds the batches that single reads have filled, since the next read is often for the next sample.
type recentBlocks = sync.Pool

// blockOf fills b with sample i and some of those after it.
func (r *Rows) blockOf(ctx context.Context, i int, b *Batch) (*Batch, error) {
	const blockSamples = 64
	s := r.from(i)
	s.n = min(s.n, blockSamples)
	size := s.n * r.Set.recordSize
	b.view.Rows, b.runs, b.digests = r, append(b.runs[:0], run{stretch: s}), b.digests[:0]
	b.records = slices.Grow(b.records[:0], size)[:size]
	return b, b.read(ctx)
}

// unpack fills x and y from the record of sample i.
func (r *Rows) unpack(i int, rec []byte, x, y []float32) error {
	s := r.Set
	if isSkipped(rec) {
		isUnreported := markOf(rec) == invalidMark && s.skippedRows.Load() == 0 // another process has decoded it
		if isUnreported && s.isFirstWarning(supply.ErrSkipped) {
			id := r.ID(i)
			s.log.Warn("the table has invalid rows, which are skipped, such as " + s.Origins([]uint64{id})[id])
		}
		return supply.ErrSkipped
	}
	floats.DecodeFloat32s(y, rec)
	floats.DecodeFloat32s(x[:s.compact], rec[4*len(y):])
	if s.compact == len(x) && !s.hasCategories {
		return nil
	}
	return tabular.Expand(s.coding.Options.Given.Features, x, s.compact)
}
