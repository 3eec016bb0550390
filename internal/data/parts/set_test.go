package parts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// The table of these tests is a click log in one part. Its target is the number of the row.
const (
	logRows   = 600
	groupRows = 50
)

func openLog(t *testing.T, sampleRows int) *Table {
	t.Helper()
	file, err := parquetfile.Encode(parquetfile.ClickLog(0, logRows), groupRows)
	must(t, err)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "log.parquet"), file, 0o644))
	table, err := Open(t.Context(), Options{Path: dir, SampleRows: sampleRows})
	must(t, err)
	return table
}

// logConfig describes a set that reads the log from its table, and has room for all of it.
func logConfig(t *testing.T) Config {
	t.Helper()
	table := openLog(t, 0)
	sample, err := table.Sample(t.Context(), 0)
	must(t, err)
	o := tabular.Options{
		Target: "n", Loss: "number", Numeric: []string{"price"}, Numerics: numerics.Newest,
		Normalize: "none", NormalizeTarget: "none", Missing: "median",
		Decimal: "auto", Dates: "ignore", DateOrder: "auto",
	}
	fitted, err := tabular.Fit(t.Context(), sample, o, &imagefile.Budget{}, new(diag.Log))
	must(t, err)
	o.Given.Features = fitted.Transform
	targets := func() []tabular.GivenTarget {
		return []tabular.GivenTarget{{Column: tabular.Column{Name: "n", Scale: 1}}}
	}
	return Config{
		Binding: &table.Binding, Table: table, Splits: Splits{Test: 0.1, Validation: 0.1},
		Coding: Coding{Options: o, Targets: targets, Target: 1, Key: "log"},
	}
}

// smallCache is the size of a cache for about two of the log's twelve row groups.
const smallCache = 1400

// newSet returns a set with a cache of its own.
func newSet(t *testing.T, c Config) (s *Set, release func() error) {
	t.Helper()
	c.CacheDir = t.TempDir()
	s, err := NewSet(c)
	must(t, err)
	release = s.Hold(nil)
	t.Cleanup(func() { must(t, release()) })
	return s, release
}

// all returns the view of all samples.
func (r *Rows) all() View { return View{r, r.n, func(i int) int { return i }} }

// checkSample reads a sample, whose target must be the number of the row at its position.
func checkSample(ctx context.Context, r *Rows, i int) error { return checkSampleIn(ctx, nil, r, i) }

func checkSampleIn(ctx context.Context, b *Batch, r *Rows, i int) error {
	x, y := make([]float32, r.Set.compact), make([]float32, 1)
	if _, err := r.Read(ctx, b, i, x, y); err != nil {
		return err
	}
	at := r.from(i)
	g := &r.Set.groups[at.group]
	if want := g.first + slices.Index(g.positions(), at.position); y[0] != float32(want) {
		return fmt.Errorf("sample %d is row %v, want row %d", i, y[0], want)
	}
	return nil
}

// checkRandomSamples reads samples of all splits in the ways of training: ahead, in batches, and one by one.
func checkRandomSamples(ctx context.Context, s *Set, random *rand.Rand) error {
	batches := map[*Rows]*Batch{s.Train: s.Train.all().NewBatch(), s.Test: s.Test.all().NewBatch()}
	for range 12 {
		r := []*Rows{s.Train, s.Train, s.Test}[random.IntN(3)]
		ahead, samples := random.IntN(r.Len()), random.Perm(r.Len())[:3]
		r.all().ReadAhead(ahead, ahead+1)
		_, err := batches[r].Load(ctx, samples)
		for i := 0; i < len(samples) && err == nil; i++ {
			err = checkSampleIn(ctx, batches[r], r, samples[i])
		}
		if err := errors.Join(err, checkSample(ctx, r, random.IntN(r.Len()))); err != nil {
			return err
		}
	}
	return nil
}

// A heldStore counts the requests for ranges, and holds them until open is closed.
type heldStore struct {
	objects.Store
	requests atomic.Int32
	asked    chan struct{} // closed by the first request
	open     chan struct{}
}

func holdRequests(table *Table) *heldStore {
	s := &heldStore{Store: table.store, asked: make(chan struct{}), open: make(chan struct{})}
	table.store = s
	return s
}

func (s *heldStore) Range(ctx context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	if s.requests.Add(1) == 1 {
		close(s.asked)
	}
	select {
	case <-s.open:
		return s.Store.Range(ctx, name, off, n)
	case <-ctx.Done():
		return nil, "", ctx.Err()
	}
}

func TestConcurrentReadersGetTheirSamplesThroughASmallCache(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	c.CacheBytes = smallCache
	s, _ := newSet(t, c)
	if s.Bytes() < 4*smallCache {
		t.Fatalf("the table has only %d bytes", s.Bytes())
	}
	together(t, func(random *rand.Rand) error { return checkRandomSamples(t.Context(), s, random) })
}

func TestConcurrentReadersLoadEachRowGroupOnce(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	store := holdRequests(c.Table)
	close(store.open)
	s, _ := newSet(t, c)
	together(t, func(random *rand.Rand) error {
		_, err := s.Train.all().NewBatch().Load(t.Context(), random.Perm(s.Train.Len()-s.Train.HeldOut))
		return err
	})
	if n := int(store.requests.Load()); n != len(s.groups) {
		t.Errorf("%d requests for %d row groups", n, len(s.groups))
	}
}

func TestALoadOutlastsTheReaderThatStartedIt(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	store := holdRequests(c.Table)
	s, _ := newSet(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	first := make(chan error)
	go func() { first <- checkSample(ctx, s.Train, 0) }()
	<-store.asked
	cancel()
	if err := <-first; !errors.Is(err, context.Canceled) || !s.Activity().Loading {
		t.Errorf("the cancelled read returns %v; the load continues: %v", err, s.Activity().Loading)
	}
	close(store.open)
	together(t, func(*rand.Rand) error { return checkSample(t.Context(), s.Train, 1) })
	if n := store.requests.Load(); n != 1 {
		t.Errorf("%d requests for one row group", n)
	}
}

func TestTheLastReleaseEndsAllLoadsAndReads(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	store := holdRequests(c.Table)
	s, release := newSet(t, c)
	var readers sync.WaitGroup
	for _, start := range s.Train.Groups() {
		readers.Go(func() {
			if err := checkSample(t.Context(), s.Train, start); !errors.Is(err, context.Canceled) {
				t.Errorf("sample %d: %v, want a cancelled read", start, err)
			}
		})
	}
	<-store.asked
	must(t, release())
	if s.Activity().Loading {
		t.Error("a load outlasts the release")
	}
	readers.Wait()
}
