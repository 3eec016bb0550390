package parts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// ErrSkipped is the result of reading a sample whose row is invalid, and skipped as the job says. The sample keeps its
// place in the order, since a node does not know the rows that it has not read.
var ErrSkipped = errors.New("the row is skipped")

// A Digest identifies the bytes that the samples of a row group were decoded from.
type Digest struct {
	Group int
	Value uint64 // never 0
}

// A Batch holds some samples in memory. It reads consecutive samples at once.
type Batch struct {
	Digests []Digest // of the row groups of its samples; one may be listed several times

	rows    *Rows
	runs    []run // by their first sample
	records []byte
}

// A run is a stretch whose records are in a batch, from offset on.
type run struct {
	stretch
	offset int
}

type batchKey struct{}

// Load reads some samples of a dataset. It returns a context with which [Rows.Read] takes them from b, until the next
// call. Load does nothing unless the dataset is read in place.
func (b *Batch) Load(ctx context.Context, dataset any, samples []int) (context.Context, error) {
	b.Digests, b.runs = b.Digests[:0], b.runs[:0]
	if b.rows = Of(dataset); b.rows == nil {
		return ctx, nil
	}
	view, size := dataset.(View), b.rows.Set.recordSize
	room := 0 // in the stretch of the last run
	for k, i := range samples {
		_, i = view.InPlace(i)
		if last := len(b.runs) - 1; room > 0 && i == b.runs[last].start+b.runs[last].n {
			b.runs[last].n++
			room--
			continue
		}
		s := b.rows.from(i)
		room, s.n = s.n-1, 1
		b.runs = append(b.runs, run{s, k * size})
	}
	slices.SortFunc(b.runs, func(x, y run) int { return cmp.Compare(x.start, y.start) })
	b.records = slices.Grow(b.records[:0], len(samples)*size)[:len(samples)*size]
	return context.WithValue(ctx, batchKey{}, b), b.read(ctx)
}

// read reads the runs. The row groups that are not in the cache are loaded at the same time.
func (b *Batch) read(ctx context.Context) error {
	s := b.rows.Set
	for _, r := range b.runs {
		defer s.expect(r.stretch)()
	}
	for _, r := range b.runs {
		digest, err := s.read(ctx, r.stretch, b.records[r.offset:][:r.n*s.recordSize])
		if err != nil {
			return err
		}
		b.Digests = append(b.Digests, Digest{r.group, uint64(digest)})
	}
	return nil
}

// record returns the record of a sample, or nil if the batch does not have it. b may be nil.
func (b *Batch) record(rows *Rows, i int) []byte {
	if b == nil || b.rows != rows {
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

// Read fills x and y with sample i, and returns its ID. The error is [ErrSkipped] for a skipped row.
func (r *Rows) Read(ctx context.Context, i int, x, y []float32) (id uint64, err error) {
	b, _ := ctx.Value(batchKey{}).(*Batch)
	if rec := b.record(r, i); rec != nil {
		return r.unpack(i, rec, x, y)
	}
	b, _ = r.Set.recent.Get().(*Batch)
	if b.record(r, i) == nil {
		if b, err = r.blockOf(ctx, i, cmp.Or(b, new(Batch))); err != nil {
			return 0, err
		}
	}
	defer r.Set.recent.Put(b)
	return r.unpack(i, b.record(r, i), x, y)
}

// recentBlocks holds the batches that single reads have filled, since the next read is often for the next sample.
type recentBlocks = sync.Pool

// blockOf fills b with sample i and some of those after it.
func (r *Rows) blockOf(ctx context.Context, i int, b *Batch) (*Batch, error) {
	const blockSamples = 64
	s := r.from(i)
	s.n = min(s.n, blockSamples)
	size := s.n * r.Set.recordSize
	b.rows, b.runs, b.Digests = r, append(b.runs[:0], run{stretch: s}), b.Digests[:0]
	b.records = slices.Grow(b.records[:0], size)[:size]
	return b, b.read(ctx)
}

// unpack fills x and y from the record of sample i, and returns its ID.
func (r *Rows) unpack(i int, rec []byte, x, y []float32) (id uint64, err error) {
	s, id := r.Set, r.ID(i)
	if isSkipped(rec) {
		if s.skippedRows.Load() == 0 && s.isFirstWarning(ErrSkipped) { // another process has decoded the row group
			s.log.Warn("the table has invalid rows, which are skipped, such as " + s.Origins([]uint64{id})[id])
		}
		return id, ErrSkipped
	}
	floats.DecodeFloat32s(y, rec)
	floats.DecodeFloat32s(x[:s.compact], rec[4*len(y):])
	if s.compact == len(x) && !s.hasCategories {
		return id, nil
	}
	return id, tabular.Expand(s.coding.Options.Given.Features, x, s.compact)
}

// ReadAhead begins to load the row groups of the samples [lo, hi) of a dataset, and keeps those that are loaded in the
// cache. It reports whether all are loaded. It does nothing unless the dataset is read in place.
func ReadAhead(dataset any, lo, hi int) (isLoaded bool) {
	r := Of(dataset)
	if r == nil || lo >= hi {
		return true
	}
	isLoaded = true
	_, first := dataset.(View).InPlace(lo)
	_, last := dataset.(View).InPlace(hi - 1)
	for first <= last {
		s := r.from(first)
		if r.Set.cached(s) == "" {
			r.Set.begin(s)
			isLoaded = false
		}
		first += s.n
	}
	return isLoaded
}
