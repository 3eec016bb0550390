package dataset

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// The tables of these tests have 600 rows in twelve row groups, and are larger than their sample, as real ones are.
const smallSample = 60

func sampledEnv(t *testing.T) Env { return Env{CacheDir: t.TempDir(), sampleRows: smallSample} }

func logInOnePart(t *testing.T, rows [][]string) *CSV {
	return logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
}

// sampledGroups returns the row groups of a table in one part from which its sample is drawn.
func sampledGroups(d Dataset) []int {
	return slices.Sorted(maps.Keys(inPlaceBelow(d).rows.Set.Binding.Parts[0].Sampled))
}

func TestRowsOutsideTheSampleAreEncodedAsThoseOfTheWholeTable(t *testing.T) {
	t.Parallel()
	spec := logSpec(writeTree(t, logParts(t)))
	spec.Normalize, spec.Log1p = "standard", []string{"price"}
	sampled, _ := opened(t, spec, sampledEnv(t))
	if notes := fmt.Sprint(Notes(sampled)); !strings.Contains(notes, "those of 60 of its 600 rows") {
		t.Errorf("the notes do not give the size of the sample: %s", notes)
	}
	decoded := *spec
	decoded.InPlace = false
	whole, _ := opened(t, &decoded, Env{CacheDir: t.TempDir(), Fitted: PreprocessingOf(sampled.Info())})
	if diff := cmp.Diff(sortedValues(t, whole), sortedValues(t, sampled)); diff != "" || sampled.Len() != 600 {
		t.Errorf("%d samples, want 600; %s", sampled.Len(), diff)
	}
}

func TestAFolderAndABucketHaveTheSameSample(t *testing.T) {
	t.Parallel()
	files := logParts(t)
	spec := logSpec(writeTree(t, files))
	spec.Normalize = "standard"
	want, _ := opened(t, spec, sampledEnv(t))
	inBucket, env := *spec, (&shelf{files: files}).env(t)
	inBucket.Path, env.sampleRows = shelfURL, smallSample
	got, _ := opened(t, &inBucket, env)
	sameSamples(t, "in a bucket", want, got)
}

func TestTestRowsDoNotAffectThePreprocessing(t *testing.T) {
	t.Parallel()
	spec := logInOnePart(t, parquetfile.ClickLog(0, 600))
	spec.TestSplit = 0.5
	train, test := opened(t, spec, sampledEnv(t))
	columns := train.Info().Preprocess.Table.Columns
	seen := columns[slices.IndexFunc(columns, func(c Column) bool { return c.Name == "n" })].Seen
	tested := rowNumbers(t, test)
	if slices.Contains(tested, int(seen.Low)) || slices.Contains(tested, int(seen.High)) {
		t.Errorf("the range of the row numbers in the sample, %+v, ends at one of the test rows %v", *seen, tested)
	}
}

func TestAClassOfOneRowGroupIsInTheSample(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 600)
	for _, row := range rows[1+5*groupRows:][:groupRows] {
		row[4] = "2"
	}
	train, _ := opened(t, logInOnePart(t, rows), sampledEnv(t))
	if classes := train.Info().Classes; classes != 3 {
		t.Errorf("%d classes in the row groups %v, want 3", classes, sampledGroups(train))
	}
	must(t, readError(train))
}

func TestARareCategoryIsKnownOrReported(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 600)
	rows[1+5*groupRows][0] = "mauve"
	env, log := sampledEnv(t), &testlog.Text{}
	env.Log = log.Logger()
	train, _ := opened(t, logInOnePart(t, rows), env)
	must(t, readError(train))
	isKnown := slices.Contains(train.Info().Preprocess.Table.Columns[0].Names, "mauve")
	if isReported := strings.Contains(log.String(), "mauve"); isKnown == isReported {
		t.Errorf("the category is known: %v; the log is %q", isKnown, log)
	}
}

// recordedLog returns the file that parquetOf gave for the first rows of parquetfile.ClickLog. A sample depends on the
// bytes of the footer, which change with the library that writes it.
func recordedLog(t *testing.T, rows int) []byte {
	t.Helper()
	packed, err := os.ReadFile(fmt.Sprintf("testdata/clicks-%d.parquet.gz", rows))
	must(t, err)
	z, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	file, err := io.ReadAll(z)
	must(t, err)
	return file
}

// The sample determines the preprocessing, so a run keeps that of its numerics version. This one does not represent a
// sorted table: of few row groups, it has only the first and the last.
func TestTheSampleOfNumerics10IsAsRecorded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rows, sample int
		groups       []int
		center       float64 // the mean of the row numbers in the sample
	}{
		{600, smallSample, []int{0, 11}, 299.73333333333335},
		{600, 200, []int{0, 3, 7, 11}, 287},
		{96 * groupRows, smallSample, []int{0, 47, 95}, 2394.0833333333335},
	} {
		spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": recordedLog(t, c.rows)}))
		spec.Normalize = "standard"
		train, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: 10, sampleRows: c.sample})
		groups, center := sampledGroups(train), train.Info().Preprocess.Table.Columns[1].Center
		if !slices.Equal(groups, c.groups) || center != c.center {
			t.Errorf("%+v: the sample is from the row groups %v, and has the mean %v", c, groups, center)
		}
	}
}

func TestAFirstJobReadsALocalTableInPlaceFromSomeSizeOn(t *testing.T) {
	t.Parallel()
	rows := parquetfile.ClickLog(0, 600)
	for i, row := range rows {
		rows[i] = []string{row[0], row[2], row[4]} // without the columns by which a first job may split the whole table
	}
	path := filepath.Join(logInOnePart(t, rows).Path, "a.parquet")
	for fewestRows, want := range map[int]bool{600: true, 601: false} {
		env := sampledEnv(t)
		env.inPlaceRows = fewestRows
		g, err := GuessSpec(t.Context(), path, Hints{Target: "y"}, env)
		must(t, err)
		train, test, err := g.Open(t.Context(), env)
		must(t, err)
		if got := inPlaceBelow(train) != nil; got != want || train.Len()+test.Len() != 600 {
			t.Errorf("from %d rows on: in place: %v, with %d and %d samples", fewestRows, got, train.Len(), test.Len())
		}
		must(t, errors.Join(readError(train), Close(train, test)))
	}
}
