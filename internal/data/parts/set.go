package parts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// Coding says how rows become samples.
type Coding struct {
	Options tabular.Options              // with the given features
	Targets func() []tabular.GivenTarget // returns a new copy of the given targets
	Target  int                          // the length of y
	Skip    bool                         // invalid rows are skipped
	Key     string                       // differs between codings with different results; a part of file names
	Where   string                       // as in the job

	Inherited bool              // the features are those of an earlier run
	Warned    []tabular.Subject // what the user was warned of when the table was opened
}

// Config describes a [Set].
type Config struct {
	Binding *Binding
	Table   *Table // nil if the rows come from Peers
	Peers   Peers
	Coding  Coding
	Splits  Splits
	Order   supply.Order

	Bound       []byte  // see [supply.Layout.Binding]
	Unselected  float64 // see [supply.Layout]
	CheckSample bool    // downloads are compared with [Part.Sampled]

	CacheDir   string
	CacheBytes int64  // 0 is most of the free space
	Decoded    string // the directory of all decoded data, whose unused entries give way; may be empty
	Log        *slog.Logger
}

// A Set holds the samples of a table. It loads a row group into its cache when one of its samples is first needed. It
// is safe for concurrent use.
type Set struct {
	Binding     *Binding
	Order       supply.Order
	Train, Test *Rows // Test may be nil

	layout supply.Layout
	filter schema.Filter
	table  *Table
	peers  Peers
	coding Coding
	groups []group
	held   []int // the positions of each row group that are not for training
	cache  *cache
	guard  *access.Guard
	log    *slog.Logger

	represents   []bool // see representativeGroups
	reviews      reviews
	checksSample bool

	recordSize    int
	compact       int // the length of x in a record
	hasCategories bool

	life       context.Context // of the loads, which outlast the reads that start them
	stop       context.CancelFunc
	running    sync.WaitGroup
	holders    atomic.Int32
	memory     *semaphore.Weighted // of loadShares
	workspaces sync.Pool
	recent     recentBlocks
	shared     sharedGroups

	mu    sync.Mutex
	loads map[string]*load // by the name of the file

	required  []uint64                  // see Require
	rewritten sync.Map                  // the version of the last download from each *Part
	borrowed  sync.Map                  // the names of the files with [fetched.isBorrowed]
	unserved  atomic.Pointer[PartError] // see supply.Activity

	work        atomic.Uint64
	skippedRows atomic.Int64
	warned      sync.Map // the subjects of the warnings that are given once
}

// A load puts a file into the cache.
type load struct {
	group int
	done  chan struct{}
	err   error
}

// NewSet returns the samples of a table. It reads nothing. The caller calls [Set.Hold].
func NewSet(c Config) (*Set, error) {
	if err := c.Binding.validate(); err != nil {
		return nil, err
	}
	s, err := newDecodingSet(c)
	if err == nil {
		s.groups = c.Binding.pieces()
		err = s.split(c.Splits)
	}
	if err == nil {
		s.cache, err = openCache(c.CacheDir, c.CacheBytes, space{root: c.Decoded, freeIn: disk.Free})
	}
	if err != nil {
		return nil, err
	}
	s.guard = access.NewGuard(s.patience, s.log)
	s.layout, s.represents = s.layoutOf(c), s.representativeGroups()
	s.reviews = reviews{added: make([]atomic.Bool, len(s.groups)), warnings: tabular.Warnings{}}
	for _, subject := range c.Coding.Warned {
		s.warned.Store(subject, true)
	}
	s.life, s.stop = context.WithCancel(context.Background())
	return s, nil
}

// newDecodingSet returns a set that can only decode. It has no groups and no cache.
func newDecodingSet(c Config) (_ *Set, err error) {
	features := c.Coding.Options.Given.Features
	s := &Set{
		Binding: c.Binding, Order: c.Order, table: c.Table, peers: c.Peers, coding: c.Coding,
		compact: tabular.CompactLen(features), hasCategories: tabular.HasCategories(features),
		memory: semaphore.NewWeighted(loadShares), loads: map[string]*load{},
		log: cmp.Or(c.Log, slog.New(slog.DiscardHandler)), checksSample: c.CheckSample,
	}
	s.recordSize = 4 * (c.Coding.Target + s.compact + 1)
	if s.HasWeights() {
		s.recordSize += 4
	}
	s.filter, err = schema.ParseFilter(c.Coding.Where, c.Coding.Options.Numerics)
	return s, err
}

// layoutOf returns the layout that all splits share.
func (s *Set) layoutOf(c Config) supply.Layout {
	l := supply.Layout{
		Groups: len(s.groups), Order: c.Order, Unselected: c.Unselected,
		DrawsValidation: c.Binding.Len(split.Validation) == 0,
		Binding:         c.Bound, Digest: c.Binding.Fingerprint(), Spans: s.Spans(),
		Periods: c.Binding.describePeriods(),
	}
	for _, p := range c.Binding.Parts {
		l.Files = append(l.Files, p.Name)
	}
	return l
}

// Hold counts a user of the set, until release is called. The last release ends the loads and closes also, unless that
// is nil.
func (s *Set) Hold(also io.Closer) (release func() error) {
	s.holders.Add(1)
	return sync.OnceValue(func() error {
		if s.holders.Add(-1) > 0 {
			return nil
		}
		s.mu.Lock()
		s.stop()
		s.mu.Unlock()
		s.running.Wait()
		err := errors.Join(s.removeBorrowed(), s.cache.close())
		if also == nil {
			return err
		}
		return errors.Join(err, also.Close())
	})
}

// skips reports whether reads may return [supply.ErrSkipped].
func (s *Set) skips() bool {
	return s.coding.Skip || s.coding.Options.Missing == "drop" || s.filter != nil
}

// evaluates reports whether the table is other data for a trained model.
func (s *Set) evaluates() bool { return s.coding.Options.Given.Evaluation }

// HasWeights reports whether the samples have weights.
func (s *Set) HasWeights() bool { return s.coding.Options.SampleWeight != "" }

// Require implements [supply.Versions].
func (s *Set) Require(digests []uint64) { s.required = digests }

// Changed implements [supply.Versions].
func (s *Set) Changed(group int) error {
	g := &s.groups[group]
	path := g.part.Name
	if s.table != nil {
		path = s.table.pathOf(g.part)
	}
	return changed(path, fmt.Sprintf("has changed in row group %d", g.number+1))
}

// Activity implements [supply.Cache].
func (s *Set) Activity() supply.Activity {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.guard.Activity()
	a.Work, a.Loading = s.work.Load(), len(s.loads) > 0
	if broken := s.unserved.Load(); broken != nil {
		a.Unserved = *broken
	}
	return a
}

// fileOf returns the name of the file with all records of a row group, or with its held-out records.
func (s *Set) fileOf(group int, held bool) string {
	return s.fileOfVersion(group, held, s.versionOf(group))
}

// versionOf returns the [download.version] with which the part of a row group was last read.
func (s *Set) versionOf(group int) string {
	stored, _ := s.rewritten.Load(s.groups[group].part)
	version, _ := stored.(string)
	return version
}

// fileOfVersion is fileOf for the records of a [download.version]. Those of a part that was written again have files of
// their own, so that they are not taken for the original ones when the user has restored the part.
func (s *Set) fileOfVersion(group int, held bool, version string) string {
	key := s.coding.Key
	if version != "" {
		key = fmt.Sprintf("%s-%x", key, uint64(record.OfBytes([]byte(version))))
	}
	if held {
		return fmt.Sprintf("%s-%d-%d%s", key, group, s.held[group], heldSuffix)
	}
	return fmt.Sprintf("%s-%d%s", key, group, allSuffix)
}

// isHeld reports whether a stretch is in a file of held-out records.
func (s *Set) isHeld(at stretch) bool {
	return at.position+at.n <= s.held[at.group] && s.held[at.group] < s.groups[at.group].rows
}

// cached returns the name of a file in the cache that has a stretch, or "".
func (s *Set) cached(at stretch) string {
	if name := s.fileOf(at.group, true); s.isHeld(at) && s.cache.has(name) {
		return name
	}
	if name := s.fileOf(at.group, false); s.cache.has(name) {
		return name
	}
	return ""
}

// Reject is like [Set.Changed], and also removes the row group from the cache, since the user may restore its part.
func (s *Set) Reject(group int) error {
	return errors.Join(s.Changed(group), s.cache.remove(s.fileOf(group, false)), s.cache.remove(s.fileOf(group, true)))
}

// expect begins to load a stretch unless it is in the cache, and keeps it there until done is called.
func (s *Set) expect(at stretch) (done func()) {
	name := s.cached(at)
	done = s.cache.pin(cmp.Or(name, s.fileOf(at.group, s.isHeld(at))))
	if name == "" {
		s.begin(at)
	}
	return done
}

// readCached reads some runs within a stretch into records. The error is fs.ErrNotExist unless they are in the cache.
func (s *Set) readCached(at stretch, runs []run, records []byte) (record.Key, error) {
	name := s.cached(at)
	if name == "" {
		return 0, fs.ErrNotExist
	}
	digest, err := s.readFile(name, runs, records)
	if err == nil {
		return digest, nil
	}
	if !errors.Is(err, fs.ErrNotExist) { // otherwise another process has evicted it
		s.log.Warn("a cached row group cannot be read; loading it again", "error", err)
	}
	return 0, cmp.Or(s.cache.remove(name), fs.ErrNotExist)
}

// readFile reads and verifies some runs in a file of the cache.
func (s *Set) readFile(name string, runs []run, records []byte) (record.Key, error) {
	f, err := s.cache.open(name)
	if err != nil {
		return 0, err
	}
	defer f.release()
	for _, r := range runs {
		dst := records[r.offset:][:r.n*s.recordSize]
		if err := f.read(int64(r.position)*int64(s.recordSize), dst); err != nil {
			return 0, err
		}
		if err := s.verify(r.stretch, dst, f.digest); err != nil {
			return 0, err
		}
	}
	return f.digest, s.readReview(name, f, runs[0].group)
}

// read reads some runs within a stretch into records, and returns the digest of their row group.
func (s *Set) read(ctx context.Context, at stretch, runs []run, records []byte) (record.Key, error) {
	const mostLoads = 5
	for loads := 0; ; loads++ {
		digest, err := s.readCached(at, runs, records)
		if err == nil && at.group < len(s.required) && cmp.Or(s.required[at.group], uint64(digest)) != uint64(digest) {
			return 0, s.Changed(at.group)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return digest, err
		}
		if loads == mostLoads {
			return 0, fmt.Errorf("the cache in %s does not keep %v", s.cache.dir, &s.groups[at.group])
		}
		l := s.begin(at)
		select {
		case <-l.done:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		if l.err != nil {
			return 0, l.err
		}
	}
}

// begin starts loading the file with a stretch, unless that is under way.
func (s *Set) begin(at stretch) *load {
	held := s.isHeld(at)
	name := s.fileOf(at.group, held)
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := cmp.Or(s.loads[name], s.loads[s.fileOf(at.group, false)]); l != nil {
		return l
	}
	l := &load{group: at.group, done: make(chan struct{}), err: s.life.Err()}
	if l.err != nil {
		close(l.done)
		return l
	}
	s.loads[name] = l
	s.running.Go(func() {
		l.err = s.load(l, at, held)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.loads, name)
		close(l.done)
	})
	return l
}

// loadShares is the memory of all loads, in units of which each takes at least one.
const loadShares = 8

// shareOf returns the units of loadShares that the load of a row group takes. Loads that wait for a bucket need no CPU,
// so even a node with one core has a few.
func (s *Set) shareOf(g *group) int64 {
	const mostBytes = 512 << 20
	unit := min(mostBytes, memlimit.Bytes()/8) / loadShares
	least := max(1, loadShares/int64(runtime.GOMAXPROCS(0)+1))
	return min(loadShares, max(least, 2*int64(g.part.Rows[g.number])*int64(s.recordSize)/unit))
}

// load puts a stretch into the cache, with the other records of its file.
func (s *Set) load(l *load, at stretch, held bool) error {
	g := &s.groups[l.group]
	if !g.isWhole() && s.table != nil {
		defer s.shared.awaitTurn(g)()
		if s.cached(at) != "" { // it was decoded with a neighbor
			return nil
		}
	}
	share := s.shareOf(g)
	if err := s.memory.Acquire(s.life, share); err != nil {
		return err
	}
	defer s.memory.Release(share)
	if s.cached(at) != "" { // another load or another process has stored it meanwhile
		return nil
	}
	w, _ := s.workspaces.Get().(*workspace)
	w = cmp.Or(w, new(workspace))
	defer s.workspaces.Put(w)
	got, err := s.fetch(l.group, held, w)
	if err != nil {
		return err
	}
	if n := s.held[l.group]; n > 0 && n < g.rows {
		err = s.cache.put(s.fileOfVersion(l.group, true, got.version), got.digest, w.records[:n*s.recordSize])
	}
	if err == nil && got.hasAll {
		err = s.cache.put(s.fileOfVersion(l.group, false, got.version), got.digest, w.records)
	}
	if got.isBorrowed && got.hasAll {
		s.borrowed.Store(s.fileOfVersion(l.group, false, got.version), true)
	}
	s.rewritten.Store(g.part, got.version)
	if s.cache.isThrashing() && s.isFirstWarning(s.cache) {
		s.log.Warn("the cache is too small for this node's shards, so it reads them many times: " + cacheRemedy)
	}
	return err
}

// isFirstWarning records a warning on a subject, and reports whether there was none before.
func (s *Set) isFirstWarning(subject any) bool {
	_, reported := s.warned.LoadOrStore(subject, true)
	return !reported
}

// LoadSample puts the representative row groups into the cache, while their bytes are in memory.
func (s *Set) LoadSample(ctx context.Context) error {
	return s.loadEach(ctx, func(group int) bool { return s.represents[group] })
}

// LoadAll puts all row groups into the cache, so that the set no longer needs its table or its peers. It fails at once
// if the cache is too small.
func (s *Set) LoadAll(ctx context.Context) error {
	s.cache.keepAll(s.table == nil)
	room, err := s.cache.roomForCopy()
	if need := s.Bytes(); err == nil && need > room {
		err = fmt.Errorf("the cache has room for %d of %d bytes", room, need)
	}
	if err == nil {
		err = s.loadEach(ctx, func(int) bool { return true })
	}
	s.cache.keepAll(s.table == nil && (err == nil || ctx.Err() != nil))
	return err
}

func (s *Set) loadEach(ctx context.Context, wanted func(group int) bool) error {
	rec := make([]byte, s.recordSize)
	for i := range s.groups {
		if wanted(i) {
			last := stretch{n: 1, group: i, position: s.groups[i].rows - 1}
			if _, err := s.read(ctx, last, []run{{stretch: last}}, rec); err != nil {
				return err
			}
		}
	}
	return nil
}

// Bytes returns the size of all records in a cache.
func (s *Set) Bytes() (size int64) {
	for i, g := range s.groups {
		size += digestSize + int64(g.rows)*int64(s.recordSize)
		if held := s.held[i] % g.rows; held > 0 { // they have a file of their own
			size += digestSize + int64(held)*int64(s.recordSize)
		}
	}
	return size
}

const cacheRemedy = "raise --data-cache, free disk space, add nodes, or use a small shuffle_window"

// CacheBytes implements [supply.Cache].
func (s *Set) CacheBytes() int64 { return s.cache.capacity() }

// GiveWay implements [supply.Cache].
func (s *Set) GiveWay(dir string, bytes int64) (bool, error) { return s.cache.giveWay(dir, bytes) }

// BytesFor returns the size of the cache that a node needs for some of all shards. window is as in the job.
func (s *Set) BytesFor(shards, all, window int) int64 {
	largest, held := 0, 0
	for i, g := range s.groups {
		largest, held = max(largest, g.rows), held+s.held[i]
	}
	rowsOf := func(samples int) int64 { // a range of shards begins and ends within groups
		return min(int64(samples), int64(samples)*int64(shards)/int64(all)+2*int64(largest))
	}
	rows := rowsOf(s.Train.n)
	if s.layout.Periods != nil {
		rows = 2 * rowsOf(s.longestPeriod()) // the current period, and the next
	}
	if window > 0 {
		rows = min(rows, 2*int64(shards)*int64(max(window, largest))) // the current windows, and the next
	}
	return min(s.Bytes(), (rows+int64(held))*int64(s.recordSize))
}

// longestPeriod returns the rows of the longest period.
func (s *Set) longestPeriod() (rows int) {
	first := 0
	for _, p := range s.layout.Periods.All {
		rows, first = max(rows, p.End-first), p.End
	}
	return rows
}
