package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

const groupRows = 50

// logFile returns the rows [lo, hi) of the click log as a Parquet file.
func logFile(t *testing.T, lo, hi int) []byte { return parquetOf(t, parquetfile.ClickLog(lo, hi)) }

func parquetOf(t *testing.T, rows [][]string) []byte {
	t.Helper()
	file, err := parquetfile.Encode(rows, groupRows)
	must(t, err)
	return file
}

// logParts returns three parts of four row groups each.
func logParts(t *testing.T) map[string][]byte {
	all := map[string][]byte{}
	for i := range 3 {
		all[fmt.Sprintf("part-%d.parquet", i)] = logFile(t, 200*i, 200*i+200)
	}
	return all
}

// logSpec returns the spec of such a log. The features are not normalized, so a sample shows the number of its row.
func logSpec(path string) *CSV {
	spec := newCSV()
	spec.Path, spec.Target, spec.InPlace, spec.TestSplit = path, "y", true, 0
	spec.IDs, spec.IDBins, spec.Missing, spec.Normalize = []string{"user"}, 1000, "median", "none"
	return spec
}

// rowNumbers returns the value of column n in each sample, sorted.
func rowNumbers(t *testing.T, d Dataset) (numbers []int) {
	t.Helper()
	const at = 4 // after the ID and three colors
	for _, s := range readAll(t, d) {
		numbers = append(numbers, int(s.X[at]))
	}
	slices.Sort(numbers)
	return numbers
}

// shelf is a bucket in memory.
type shelf struct {
	empty
	mu       sync.Mutex
	files    map[string][]byte
	read     int64 // bytes
	failures int   // requests for ranges that are still to fail
}

const shelfURL = "s3://shelf/log/"

func etag(content []byte) string { return fmt.Sprint(crc32.ChecksumIEEE(content)) }

func (s *shelf) env(t *testing.T) Env {
	return Env{CacheDir: t.TempDir(), Buckets: func(string) (Source, error) { return s, nil }}
}

func (s *shelf) String() string { return strings.TrimSuffix(shelfURL, "/") }

func (s *shelf) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *shelf) Objects(_ context.Context, prefix string) (all []objects.Object, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		if strings.HasPrefix(name, prefix) {
			all = append(all, objects.Object{Name: name, Size: int64(len(s.files[name])), Version: etag(s.files[name])})
		}
	}
	return all, nil
}

func (s *shelf) Range(_ context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	content, exists := s.files[name]
	switch {
	case !exists:
		return nil, "", fs.ErrNotExist
	case s.failures > 0:
		s.failures--
		return nil, "", errors.New("slow down")
	}
	s.read += n
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(content), off, n)), etag(content), nil
}

// screened returns the samples that are not skipped, and all notes on the dataset.
func screened(t *testing.T, d Dataset) (Dataset, []Note) {
	t.Helper()
	found, err := supply.Of(d).Screen(t.Context())
	must(t, err)
	kept := Filter(d, func(i int) bool { return found.Skipped == nil || !found.Skipped[i] })
	return kept, append(Notes(d), found.Notes...)
}

// readError returns the first error of reading all samples.
func readError(d Dataset) error {
	x, y := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
	for i := range d.Len() {
		if _, err := d.Read(i, x, y); err != nil {
			return err
		}
	}
	return nil
}

func wantErrorWith(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the error is %v, want one with %q", err, text)
		}
	}
}

func TestRowsInPlaceAreEncodedAsThoseOfTheWholeTable(t *testing.T) {
	t.Parallel()
	spec := logSpec(writeTree(t, logParts(t)))
	spec.Normalize, spec.Log1p = "standard", []string{"price"}
	sameAsWholeTable(t, spec, 600)
}

// sameAsWholeTable compares the n samples of a table that is read in place with those from the reader of whole tables.
// The table must be so small that its sample has all rows.
func sameAsWholeTable(t *testing.T, spec *CSV, n int) {
	t.Helper()
	whole := *spec
	whole.InPlace = false
	values := func(spec Spec) []string {
		train, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		return sortedValues(t, train)
	}
	got := values(spec)
	if diff := cmp.Diff(values(&whole), got); diff != "" || len(got) != n {
		t.Errorf("%d samples, want %d; %s", len(got), n, diff)
	}
}

// sortedValues returns the inputs and targets of each sample as a text, sorted.
func sortedValues(t *testing.T, d Dataset) (all []string) {
	t.Helper()
	for _, s := range readAll(t, d) {
		all = append(all, fmt.Sprint(s.X, s.Y))
	}
	slices.Sort(all)
	return all
}

func TestEachRowInPlaceIsInOneSplit(t *testing.T) {
	t.Parallel()
	spec := logSpec(writeTree(t, logParts(t)))
	spec.TestSplit = 0.1
	train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Validation: 0.25})
	if test.Len() != 60 || HeldOut(train) != 135 {
		t.Errorf("%d rows for testing and %d for validation, want 60 and 135", test.Len(), HeldOut(train))
	}
	tested := rowNumbers(t, test)
	if tested[0] >= groupRows || tested[len(tested)-1] < 600-groupRows {
		t.Errorf("the test rows %v are not from all over the table", tested)
	}
	for want, got := range slices.Sorted(slices.Values(append(rowNumbers(t, train), tested...))) {
		if got != want {
			t.Fatalf("the splits have row %d in the place of row %d", got, want)
		}
	}
}

func TestAFolderABucketAndPeersGiveTheSameSamples(t *testing.T) {
	t.Parallel()
	files := logParts(t)
	spec := logSpec(writeTree(t, files))
	spec.TestSplit = 0.1
	train, test := opened(t, spec, Env{CacheDir: t.TempDir()})
	inBucket := *spec
	inBucket.Path = shelfURL
	bucketTrain, bucketTest := opened(t, &inBucket, (&shelf{files: files}).env(t))
	sameSamples(t, "training set in a bucket", train, bucketTrain)
	sameSamples(t, "test set in a bucket", test, bucketTest)

	peer, err := NewShare(t.Context(), spec, train, test)
	must(t, err)
	keep := t.TempDir()
	copied, copiedTest := opened(t, spec, Env{Peers: peer, KeepDir: keep, KeepBytes: 1 << 20})
	sameSamples(t, "training set from a peer", train, copied)
	sameSamples(t, "test set from a peer", test, copiedTest)
	alone, _ := opened(t, spec, Env{Peers: empty{}, KeepDir: keep, KeepBytes: 1 << 20})
	sameSamples(t, "from the cache", train, alone)
}

// openBound opens a table in a bucket again, as a run does that has begun with it. Nothing is in the node's cache.
func openBound(t *testing.T, s *shelf, between func()) (Dataset, error) {
	env := s.env(t)
	first, _ := opened(t, logSpec(shelfURL), env)
	withoutFit, err := json.Marshal(manifestOf(first).Table.Binding)
	must(t, err)
	env.Parts, env.KeepDir, env.KeepBytes = withoutFit, t.TempDir(), 1<<20
	s.change(between)
	train, _, err := Open(t.Context(), logSpec(shelfURL), env)
	if err == nil {
		t.Cleanup(func() { must(t, Close(train)) })
	}
	return train, err
}

func TestANodeReadsOnlyTheRowGroupsOfItsSamplesAndOnlyOnce(t *testing.T) {
	t.Parallel()
	s := &shelf{files: logParts(t)}
	train, err := openBound(t, s, func() {})
	must(t, err)
	bytesFor := func(lo, hi int) (n int64) {
		s.change(func() { s.read = 0 })
		for i := lo; i < hi; i++ {
			read(t, train, i)
		}
		s.change(func() { n = s.read })
		return n
	}
	if got, part := bytesFor(200, 400), int64(len(s.files["part-1.parquet"])); got == 0 || got > part {
		t.Errorf("the samples of a part of %d bytes took %d bytes", part, got)
	}
	if got := bytesFor(200, 400); got != 0 {
		t.Errorf("the second pass took %d bytes", got)
	}
}

func TestFailedRequestsForRowGroupsAreRepeated(t *testing.T) {
	t.Parallel()
	s := &shelf{files: logParts(t)}
	train, err := openBound(t, s, func() {})
	must(t, err)
	s.change(func() { s.failures = 2 })
	must(t, readError(train))
	if s.failures != 0 {
		t.Errorf("%d requests did not fail", s.failures)
	}
}

func TestABoundTableNamesAPartThatIsNotWhatItWas(t *testing.T) {
	t.Parallel()
	const name = "part-1.parquet"
	for how, c := range map[string]struct {
		change func(files map[string][]byte)
		want   string
	}{
		"removed":  {func(f map[string][]byte) { delete(f, name) }, "was removed since the run began"},
		"replaced": {func(f map[string][]byte) { f[name] = logFile(t, 0, 150) }, "bytes instead of"},
		"footer":   {func(f map[string][]byte) { f[name][len(f[name])-20] ^= 1 }, "has changed since the run began"},
		"page":     {func(f map[string][]byte) { f[name][200] ^= 1 }, "has changed since the run began"},
	} {
		t.Run(how+" before opening", func(t *testing.T) {
			s := &shelf{files: logParts(t)}
			train, err := openBound(t, s, func() { c.change(s.files) })
			if err == nil {
				err = readError(train)
			}
			wantErrorWith(t, err, name, c.want)
		})
	}
	t.Run("corrupt while open", func(t *testing.T) {
		s := &shelf{files: logParts(t)}
		train, err := openBound(t, s, func() {})
		must(t, err)
		s.change(func() { s.files[name][200] ^= 1 })
		wantErrorWith(t, readError(train), name, "row group 1")
	})
	t.Run("with another digest than a checkpoint has", func(t *testing.T) {
		train, err := openBound(t, &shelf{files: logParts(t)}, func() {})
		must(t, err)
		inPlaceBelow(train).rows.Set.Require([]uint64{5: 2})
		wantErrorWith(t, readError(train), name, "has changed in row group 2")
	})
	t.Run("removed while open", func(t *testing.T) {
		s := &shelf{files: logParts(t)}
		train, err := openBound(t, s, func() {})
		must(t, err)
		s.change(func() { delete(s.files, name) })
		wantErrorWith(t, readError(train), name, "was removed")
	})
}

func TestABoundTableIgnoresLaterParts(t *testing.T) {
	t.Parallel()
	s := &shelf{files: logParts(t)}
	before, _ := opened(t, logSpec(shelfURL), s.env(t))
	after, err := openBound(t, s, func() { s.files["part-0a.parquet"] = logFile(t, 600, 700) })
	must(t, err)
	sameSamples(t, "with a new part", before, after)
	if notes := fmt.Sprint(Notes(after)); !strings.Contains(notes, "1 other Parquet files, such as part-0a.parquet") {
		t.Errorf("the notes do not name the new part: %s", notes)
	}
}

func TestACacheOfRowGroupsStaysWithinItsLimit(t *testing.T) {
	t.Parallel()
	spec := logSpec(writeTree(t, logParts(t)))
	want, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	env := Env{CacheDir: t.TempDir(), KeepDir: t.TempDir(), KeepBytes: inPlaceBelow(want).rows.Set.Bytes() / 4}
	got, _ := opened(t, spec, env)
	for range 2 {
		sameSamples(t, "with a small cache", want, got)
	}
	size := int64(0)
	for _, path := range cachedGroups(t, env.keptRows()) {
		info, err := os.Stat(path)
		must(t, err)
		size += info.Size()
	}
	if size == 0 || size > env.KeepBytes {
		t.Errorf("the cache has %d bytes, and a limit of %d", size, env.KeepBytes)
	}
}

func cachedGroups(t *testing.T, dir string) []string {
	found, err := filepath.Glob(filepath.Join(dir, "*.rows"))
	must(t, err)
	return found
}

func TestADamagedRowGroupInTheCacheIsLoadedAgain(t *testing.T) {
	t.Parallel()
	spec, env := logSpec(writeTree(t, logParts(t))), Env{CacheDir: t.TempDir(), KeepDir: t.TempDir(), KeepBytes: 1 << 20}
	first, _ := opened(t, spec, env)
	want, cached := readAll(t, first), cachedGroups(t, env.keptRows())
	flipped, err := os.ReadFile(cached[0])
	must(t, err)
	flipped[len(flipped)/2] ^= 1
	must(t, os.WriteFile(cached[0], flipped, 0o644))
	must(t, os.Truncate(cached[1], 100))
	must(t, os.Rename(cached[2], cached[3]))
	second, _ := opened(t, spec, env)
	if diff := cmp.Diff(want, readAll(t, second)); diff != "" {
		t.Error(diff)
	}
}

func TestAnInvalidRowInPlaceIsSkippedOrNamed(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 200)
	rows[120][4] = "" // the target
	spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
	spec.OnBroken = "skip"
	train, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	valid, _ := screened(t, train)
	if !errors.Is(readError(train), supply.ErrSkipped) || train.Len() != 200 || valid.Len() != 199 {
		t.Errorf("%d of %d samples are valid, want 199 of 200", valid.Len(), train.Len())
	}
	spec.OnBroken = "fail"
	_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
	wantErrorWith(t, err, "a.parquet:120")
}

func TestTheFootersShowATableThatIsSortedByItsTarget(t *testing.T) {
	t.Parallel()
	sorted := parquetfile.ClickLog(0, 600)
	slices.SortStableFunc(sorted[1:], func(a, b []string) int { return strings.Compare(a[4], b[4]) })
	mixed := parquetfile.ClickLog(0, 600)
	for want, rows := range map[supply.Order][][]string{supply.Mixed: mixed, supply.Sorted: sorted} {
		dir := writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)})
		train, _ := opened(t, logSpec(dir), Env{CacheDir: t.TempDir()})
		if got := inPlaceBelow(train).rows.Set.Order; got != want {
			t.Errorf("the order is %q, want %q", got, want)
		}
	}
}

func TestPartsInPlaceMayBeEmptyLackAColumnAndHavePartitions(t *testing.T) {
	t.Parallel()
	narrow := parquetfile.ClickLog(100, 200)
	for i, row := range narrow {
		narrow[i] = slices.Delete(row, 2, 3) // price
	}
	spec := logSpec(writeTree(t, map[string][]byte{
		"day=mon/a.parquet": logFile(t, 0, 100),
		"day=tue/a.parquet": parquetOf(t, narrow),
		"day=tue/b.parquet": logFile(t, 0, 0),
	}))
	spec.Partitions = true
	sameAsWholeTable(t, spec, 200)
}

func TestPartsInPlaceWithOtherColumnsAreNotJoined(t *testing.T) {
	t.Parallel()
	unlabeled := parquetfile.ClickLog(100, 200)
	target := slices.Index(unlabeled[0], logSpec("").Target)
	for i, row := range unlabeled {
		unlabeled[i] = slices.Delete(row, target, target+1)
	}
	files := map[string][]byte{"train.parquet": logFile(t, 0, 100), "test.parquet": parquetOf(t, unlabeled)}
	env := Env{CacheDir: t.TempDir()}
	train, test, err := Open(t.Context(), logSpec(writeTree(t, files)), env)
	must(t, err)
	if train.Len() != 100 || test != nil {
		t.Errorf("got %d training samples, and the test set %v", train.Len(), test)
	}
	must(t, Close(train, test))

	users := [][]string{{unlabeled[0][0], "age", "city"}, {"1", "30", "Oslo"}}
	files = map[string][]byte{"clicks.parquet": logFile(t, 0, 100), "users.parquet": parquetOf(t, users)}
	_, _, err = Open(t.Context(), logSpec(writeTree(t, files)), env)
	wantErrorWith(t, err, "users.parquet:1: the columns are age, city", "clicks.parquet has the columns")
}

func TestAPartitionOfADeltaTableInABucketFollowsTheLog(t *testing.T) {
	t.Parallel()
	old, current := logFile(t, 0, 100), logFile(t, 100, 160)
	const header = `{"protocol": {"minReaderVersion": 1}}` + "\n" + `{"metaData": {"partitionColumns": ["day"]}}` + "\n"
	action := func(kind, name string, content []byte) string {
		return fmt.Sprintf(`{%q: {"path": "day=mon/%s", "size": %d}}`+"\n", kind, name, len(content))
	}
	overwrite := action("remove", "old.parquet", old) + action("add", "new.parquet", current)
	table := &shelf{files: map[string][]byte{
		"day=mon/old.parquet": old, "day=mon/new.parquet": current,
		"_delta_log/00000000000000000000.json": []byte(header + action("add", "old.parquet", old)),
		"_delta_log/00000000000000000001.json": []byte(overwrite),
	}}
	partition := &shelf{files: map[string][]byte{"old.parquet": old, "new.parquet": current}}
	env := Env{CacheDir: t.TempDir(), Buckets: func(address string) (Source, error) {
		return map[string]*shelf{"s3://shelf/log": table, "s3://shelf/log/day=mon": partition}[address], nil
	}}
	for _, path := range []string{"", "day=mon/", "day=m*"} {
		if train, _ := opened(t, logSpec(shelfURL+path), env); train.Len() != 60 || readError(train) != nil {
			t.Errorf("%q: %d samples, want the 60 that were not overwritten; %v", path, train.Len(), readError(train))
		}
	}
}

func TestRowsOfAChangedPartAreNotTakenForThoseOfTheRestoredOne(t *testing.T) {
	t.Parallel()
	const name = "part-1.parquet"
	s := &shelf{files: logParts(t)}
	env, original := s.env(t), s.files[name]
	first, _ := opened(t, logSpec(shelfURL), env)
	disguised, err := parquetfile.Disguise(parquetfile.ClickLog(200, 400), groupRows, 1, "n")
	must(t, err)
	env.KeepDir, env.KeepBytes = t.TempDir(), 1<<20
	during, _ := opened(t, logSpec(shelfURL), env)
	s.change(func() { s.files[name] = disguised })
	if cmp.Equal(readAll(t, first), readAll(t, during)) {
		t.Fatal("the change has no effect")
	}
	s.change(func() { s.files[name] = original })
	after, _ := opened(t, logSpec(shelfURL), env)
	sameSamples(t, "after the part was restored", first, after)
}

func TestARowWithoutValuesIsInvalid(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 200)
	clear(rows[120])
	spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
	for version, want := range map[int]string{10: "in all columns", 11: "missing in the target column"} {
		_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Numerics: version})
		wantErrorWith(t, err, "a.parquet:120", want)
	}
}

func TestTheTestRowsOfASortedTableHaveItsRareClass(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 100*groupRows)
	for i, row := range rows[1:] {
		row[4] = map[bool]string{false: "0", true: "1"}[i < groupRows]
	}
	spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
	spec.TestSplit = 0.04
	_, test := opened(t, spec, Env{CacheDir: t.TempDir()})
	if !slices.ContainsFunc(readAll(t, test), func(s sample) bool { return s.Y[0] == 1 }) {
		t.Errorf("none of the %d test rows has the class of the first row group", test.Len())
	}
}

func TestANodeKnowsWhichPartItCouldNotServe(t *testing.T) {
	t.Parallel()
	s := &shelf{files: logParts(t)}
	train, err := openBound(t, s, func() {})
	must(t, err)
	source, err := NewShare(t.Context(), logSpec(shelfURL), train, nil)
	must(t, err)
	guest, _ := opened(t, logSpec(shelfURL), Env{Peers: source, KeepDir: t.TempDir(), KeepBytes: 1 << 20})
	must(t, inPlaceBelow(train).rows.Set.Activity().Unserved)
	s.change(func() { delete(s.files, "part-1.parquet") })
	wantErrorWith(t, readError(guest), "part-1.parquet")
	wantErrorWith(t, inPlaceBelow(train).rows.Set.Activity().Unserved, "part-1.parquet was removed")
}
