package dataset

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/internal/testutil/testtables"
)

// generatedSpec returns the spec of a table of package testtables.
func generatedSpec(path string) *CSV {
	spec := logSpec(path)
	spec.Target, spec.TargetType, spec.Ignore = "amount", "number", []string{"key"}
	spec.Partitions, spec.Dates = true, "parts"
	return spec
}

func featureNamed(d Dataset, name string) Column {
	for _, c := range d.Info().Preprocess.Table.Columns {
		if c.Name == name {
			return c
		}
	}
	return Column{}
}

// inBothWays runs a test for a table that is decoded whole, and for one that is read in place.
func inBothWays(t *testing.T, files map[string][]byte, test func(t *testing.T, spec *CSV)) {
	for name, inPlace := range map[string]bool{"whole": false, "in place": true} {
		t.Run(name, func(t *testing.T) {
			spec := logSpec(writeTree(t, files))
			spec.InPlace = inPlace
			test(t, spec)
		})
	}
}

func TestTheSampleRepresentsASortedOrPartitionedTable(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Or(2, 12)) {
		t.Log("seed", seed)
		storage := testtables.Storage{Format: "parquet", Partitioned: seed%2 == 0}
		spec := generatedSpec(testtables.Generate(seed, 100).Write(t, storage))
		sampled, _ := opened(t, spec, Env{CacheDir: t.TempDir(), sampleRows: 600})
		spec.InPlace = false
		whole, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		for _, want := range whole.Info().Preprocess.Table.Columns {
			got := featureNamed(sampled, want.Name)
			isAlike := got.Name != "" && slices.Equal(got.Names, want.Names)
			if !isAlike || want.Seen != nil && want.Seen.Missing != got.Seen.Missing {
				t.Errorf("the sample gives %+v, and all rows give %+v", got, want)
			}
		}
		read := 0
		for _, p := range inPlaceBelow(sampled).manifest.Table.Parts {
			read += len(p.Sampled)
		}
		const strata, ends, promo, targetBounds = 16, 2, 1, 6
		if read > strata+ends+promo+targetBounds {
			t.Errorf("the sample has %d of %d row groups", read, 2*testtables.Parts)
		}
		refitted, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Fitted: PreprocessingOf(sampled.Info())})
		if !reflect.DeepEqual(sortedValues(t, refitted), sortedValues(t, sampled)) {
			t.Error("with one preprocessing, the table has other samples in place")
		}
	}
}

func TestAFirstJobReadsALargeFolderInPlace(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 600)
	for i, row := range rows {
		rows[i] = []string{row[0], row[2], row[4]}
	}
	part := parquetOf(t, rows)
	for _, files := range []map[string][]byte{
		{"only.parquet": part},
		{"site=a/0.parquet": part, "site=b/0.parquet": part, "site=c/0.parquet": part},
	} {
		env := Env{CacheDir: t.TempDir(), inPlaceRows: 600}
		g, err := GuessSpec(t.Context(), writeTree(t, files), Hints{Target: "y"}, env)
		must(t, err)
		if spec := g.Spec.(*CSV); !spec.InPlace || spec.Partitions != (len(files) > 1) {
			t.Errorf("%d parts: in place: %v, partitions: %v", len(files), spec.InPlace, spec.Partitions)
		}
	}
}

func TestPartsMaySpellAColumnInAnotherCase(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(100, 200)
	rows[0][2] = "Price"
	files := map[string][]byte{"0.parquet": logFile(t, 0, 100), "1.parquet": parquetOf(t, rows)}
	inBothWays(t, files, func(t *testing.T, spec *CSV) {
		for version, want := range map[int]string{10: "Price", 11: ""} {
			train, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: version})
			if got := featureNamed(train, "Price").Name; got != want {
				t.Errorf("version %d has the second feature %q, want %q", version, got, want)
			}
		}
		got, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		spec.Path = writeTree(t, map[string][]byte{"0.parquet": logFile(t, 0, 200)})
		want, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		if diff := cmp.Diff(sortedValues(t, want), sortedValues(t, got)); diff != "" {
			t.Error(diff)
		}
	})
}

func TestAnIgnoredColumnIsNotRead(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 100)
	rows[7][0] = "a value that is corrupted"
	file := parquetOf(t, rows)
	footer := len(file) - 8 - int(binary.LittleEndian.Uint32(file[len(file)-8:]))
	copy(file, bytes.ReplaceAll(file[:footer], []byte("corrupted"), []byte("CORRUPTED")))
	inBothWays(t, map[string][]byte{"0.parquet": file}, func(t *testing.T, spec *CSV) {
		_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
		wantErrorWith(t, err, "column color is corrupt")
		spec.Ignore = []string{"color"}
		if train, _ := opened(t, spec, Env{CacheDir: t.TempDir()}); len(readAll(t, train)) != 100 {
			t.Errorf("%d samples, want 100", train.Len())
		}
		_, _, err = Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Numerics: 10})
		wantErrorWith(t, err, "column color is corrupt")
	})
}

func TestATrainedModelFindsItsColumnsInOnePartition(t *testing.T) {
	t.Parallel()
	files := testtables.Generate(1, 10).Files(t, testtables.Storage{Format: "parquet", Partitioned: true})
	inBothWays(t, files, func(t *testing.T, at *CSV) {
		spec := generatedSpec(at.Path)
		spec.InPlace = at.InPlace
		all, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		spec.Path = filepath.Join(spec.Path, "country=aq") // it lacks the column late
		one, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Fitted: PreprocessingOf(all.Info())})
		known := readAll(t, all)
		for _, s := range readAll(t, one) {
			isKnown := false
			for _, other := range known {
				isKnown = isKnown || slices.Equal(other.X, s.X)
			}
			if !isKnown {
				t.Errorf("the whole table has no sample %v", s.X)
			}
		}
		if notes := fmt.Sprint(Notes(one)); one.Len() != 10 || !strings.Contains(notes, "column late is absent") {
			t.Errorf("%d samples, and the notes %s", one.Len(), notes)
		}
	})
}

// A troubledShelf is a bucket that calls some hooks.
type troubledShelf struct {
	*shelf
	onList  func(prefix string) error
	onRange func(name string, off, n int64, content io.Reader) io.Reader
}

func (s troubledShelf) env(t *testing.T) Env {
	return Env{CacheDir: t.TempDir(), Buckets: func(string) (Source, error) { return s, nil }}
}

func (s troubledShelf) Objects(ctx context.Context, prefix string) ([]objects.Object, error) {
	if s.onList != nil && s.onList(prefix) != nil {
		return nil, s.onList(prefix)
	}
	return s.shelf.Objects(ctx, prefix)
}

func (s troubledShelf) Range(ctx context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	content, version, err := s.shelf.Range(ctx, name, off, n)
	if err == nil && s.onRange != nil {
		content = io.NopCloser(s.onRange(name, off, n, content))
	}
	return content, version, err
}

func TestACutAnswerDoesNotChangeTheTable(t *testing.T) {
	t.Parallel()
	var isCut atomic.Bool
	bucket := troubledShelf{shelf: &shelf{files: map[string][]byte{
		"000000_0": logFile(t, 0, 100), "000001_0": logFile(t, 100, 200),
	}}}
	bucket.onRange = func(name string, _, _ int64, content io.Reader) io.Reader {
		if name == "000001_0" && !isCut.Swap(true) {
			return io.MultiReader(io.LimitReader(content, 100), iotest.ErrReader(io.ErrUnexpectedEOF))
		}
		return content
	}
	if train, _ := opened(t, logSpec(shelfURL), bucket.env(t)); train.Len() != 200 || !isCut.Load() {
		t.Errorf("%d samples, want 200", train.Len())
	}
}

func TestThePermissionsForAFolderOfSparkSuffice(t *testing.T) {
	t.Parallel()
	bucket := troubledShelf{shelf: &shelf{files: map[string][]byte{"clicks.parquet/0.parquet": logFile(t, 0, 100)}}}
	bucket.onList = func(prefix string) error {
		if !strings.HasPrefix(prefix, "clicks.parquet/") {
			return fs.ErrPermission
		}
		return nil
	}
	for _, name := range []string{"clicks.parquet/", "clicks.parquet"} {
		train, _ := opened(t, logSpec(shelfURL+name), bucket.env(t))
		if notes := fmt.Sprint(Notes(train)); train.Len() != 100 || strings.Contains(notes, "cannot be listed") {
			t.Errorf("%s: %d samples, and the notes %s", name, train.Len(), notes)
		}
	}
}

func TestThePermissionsForAFolderOfTwoCharactersSuffice(t *testing.T) {
	t.Parallel()
	folder := &shelf{files: map[string][]byte{"0.parquet": logFile(t, 0, 100)}}
	above := troubledShelf{shelf: folder, onList: func(string) error { return fs.ErrPermission }}
	env := Env{CacheDir: t.TempDir(), Buckets: func(address string) (Source, error) {
		if strings.Contains(address, "/v1") {
			return folder, nil
		}
		return above, nil
	}}
	train, _ := opened(t, logSpec(shelfURL+"v1/"), env)
	if notes := fmt.Sprint(Notes(train)); train.Len() != 100 || strings.Contains(notes, "cannot be listed") {
		t.Errorf("%d samples, and the notes %s", train.Len(), notes)
	}
}

func TestTheRowGroupsOfTheSampleAreRequestedTogether(t *testing.T) {
	t.Parallel()
	const firstPage = 4 // its offset
	ctx, allAsked := context.WithTimeout(t.Context(), time.Minute)
	defer allAsked()
	var waiting atomic.Int32
	bucket := troubledShelf{shelf: &shelf{files: logParts(t)}}
	bucket.onRange = func(_ string, off, _ int64, content io.Reader) io.Reader {
		if off == firstPage {
			if int(waiting.Add(1)) == len(bucket.files) {
				allAsked()
			}
			<-ctx.Done()
		}
		return content
	}
	opened(t, logSpec(shelfURL), bucket.env(t))
	if !errors.Is(ctx.Err(), context.Canceled) {
		t.Error("the first row groups of the parts were not requested at once")
	}
}

func TestAFolderAboveATableFillsNoGaps(t *testing.T) {
	t.Parallel()
	older := parquetfile.ClickLog(100, 200)
	for i := range older {
		older[i] = older[i][1:] // without the color
	}
	files := map[string][]byte{"color=red/0.parquet": logFile(t, 0, 100), "color=red/1.parquet": parquetOf(t, older)}
	inBothWays(t, files, func(t *testing.T, spec *CSV) {
		spec.Path = filepath.Join(spec.Path, "color=red")
		want, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		got, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Fitted: PreprocessingOf(want.Info())})
		if !reflect.DeepEqual(sortedValues(t, want), sortedValues(t, got)) {
			t.Error("the table has other samples for a trained model")
		}
	})
}

func TestWhereFindsItsRowsInASortedTable(t *testing.T) {
	t.Parallel()
	const perDay = 40
	rows := parquetfile.ClickLog(0, 100*groupRows)
	rows[0] = append(rows[0], "day")
	for i := range rows[1:] {
		rows[1+i] = append(rows[1+i], strconv.Itoa(1000+i/perDay))
	}
	rows[1][0] = "zinc"
	spec := logInOnePart(t, rows)
	spec.Where, spec.TestSplit = "day=1045", 0.08
	train, test := opened(t, spec, Env{CacheDir: t.TempDir(), sampleRows: 200})
	if colors := featureNamed(train, "color").Names; len(colors) != 3 {
		t.Errorf("the colors are %q, although zinc is not selected", colors)
	}
	if got := (1 - supply.Of(train).Unselected) * 100 * groupRows; math.Abs(got-perDay) > 5 {
		t.Errorf("an estimated %v rows are selected, want %d", got, perDay)
	}
	screened, err := supply.Of(test).Screen(t.Context())
	if err != nil || !slices.Contains(screened.Skipped, false) {
		t.Errorf("no test row is selected (%v)", err)
	}
}

func TestWhereMustLeaveAPartitionOfEachSplit(t *testing.T) {
	t.Parallel()
	files := map[string][]byte{"train/k=a/0.parquet": logFile(t, 0, 100), "test/k=b/0.parquet": logFile(t, 100, 200)}
	inBothWays(t, files, func(t *testing.T, spec *CSV) {
		spec.Partitions, spec.Where = true, "k=a"
		_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
		wantErrorWith(t, err, "where selects no row of the split")
	})
}

func TestARowKeepsItsKeyInAnotherTimeZone(t *testing.T) {
	t.Parallel()
	table, env := testtables.Generate(1, 5), Env{CacheDir: t.TempDir()}
	keys := func() []record.Key {
		spec := generatedSpec(table.Write(t, testtables.Storage{Format: "csv"}))
		spec.InPlace = false
		train, _ := opened(t, spec, env)
		env.Fitted = PreprocessingOf(train.Info())
		list, err := KeysOf(t.Context(), train)
		must(t, err)
		return list.Keys
	}
	want := keys()
	for _, row := range table.Rows() {
		instant, err := time.Parse(time.RFC3339, row["time"])
		must(t, err)
		row["time"] = instant.In(time.FixedZone("", 9*3600)).Format(time.RFC3339)
	}
	if !slices.Equal(keys(), want) {
		t.Error("a trained model does not recognize its rows")
	}
}
