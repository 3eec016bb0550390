package dataset

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// writeLogPart writes a part with one row group. The column n numbers its rows.
func writeLogPart(t *testing.T, path string, count int, dayOf func(n int) int) {
	rows := [][]string{{"at", "n", "y"}}
	for n := range count {
		rows = append(rows, []string{fmt.Sprintf("2026-03-%02d", dayOf(n)), strconv.Itoa(n), strconv.Itoa(n / 2 % 2)})
	}
	content, err := parquetfile.Encode(rows, count)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(path, content, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestAShareOfAPeriodDecodesOnlyItsRows(t *testing.T) {
	const rows, lo, hi = 10_000, 6240, 7500 // the second quarter of the second period, and a few rows before it
	for name, dayOf := range map[string]func(int) int{
		"sorted":      func(n int) int { return 1 + 2*n/rows },
		"interleaved": func(n int) int { return 1 + n%2 },
	} {
		path := filepath.Join(t.TempDir(), "log.parquet")
		writeLogPart(t, path, rows, dayOf)
		read := func(lo, hi int, together bool) (values []float32, decoded int64) {
			spec := newCSV()
			spec.Path, spec.Target, spec.Ignore, spec.Numeric = path, "y", []string{"at"}, []string{"n"}
			spec.InPlace, spec.TestSplit, spec.Periods = true, 0, &Periods{By: []string{"at"}, Rows: 100}
			cache := t.TempDir()
			d, _, err := spec.openTable(t.Context(), Env{CacheDir: cache}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if together {
				supply.Of(d).ReadAhead(lo, hi)
			}
			values = make([]float32, hi-lo)
			for i := 0; i < len(values) && err == nil; i++ {
				_, err = d.Read(lo+i, values[i:i+1], make([]float32, 1))
			}
			if err := errors.Join(err, Close(d)); err != nil {
				t.Fatal(err)
			}
			return values, bytesOfRows(t, cache)
		}
		all, whole := read(rows/2, rows, true)
		some, share := read(lo, hi, false)
		distinct := slices.Compact(slices.Sorted(slices.Values(all)))
		if !slices.Equal(some, all[lo-rows/2:hi-rows/2]) || len(distinct) != len(all) {
			t.Errorf("%s: the samples depend on which others are read, or repeat", name)
		}
		if share == 0 || 100*share > 35*whole {
			t.Errorf("%s: a quarter of the period decodes %d of its %d bytes", name, share, whole)
		}
	}
}

// bytesOfRows returns the size of the decoded rows in a cache.
func bytesOfRows(t *testing.T, cache string) (size int64) {
	err := filepath.Walk(cache, func(path string, info os.FileInfo, err error) error {
		if err == nil && filepath.Ext(path) == ".rows" {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}

func TestPartitionsAreTheLikeliestTime(t *testing.T) {
	for folder, want := range map[string]string{
		"year=2026/month=3/day=1": "[[year month day] [at]]",
		"hour=2026-03-01-07":      "[[hour] [at]]",
		"day=1":                   "[[at] [day]]", // of a month, perhaps
	} {
		dir := t.TempDir()
		writeLogPart(t, filepath.Join(dir, folder, "a.parquet"), 10, func(int) int { return 1 })
		table, err := parts.Open(t.Context(), parts.Options{Path: dir, Partitions: true})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := table.TimeCandidates(t.Context()); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s has the times %v, want %s: %v", folder, got, want, err)
		}
	}
}

func TestTheFirstJobOfALogKeepsLargeAndLaterValuesApart(t *testing.T) {
	const rows = 9000
	path := filepath.Join(t.TempDir(), "log.parquet")
	writeLogPart(t, path, rows, func(n int) int { return 1 + (n+995)/1000 }) // the first day has only five rows
	env := Env{CacheDir: t.TempDir()}
	g, err := GuessSpec(t.Context(), path, Hints{Target: "y", Periods: "at"}, env)
	if err != nil {
		t.Fatal(err)
	}
	spec := g.Spec.(*CSV)
	if spec.Normalize != "asinh" || spec.Periods.Since != "2026-03-02" {
		t.Errorf("the job has normalize: %s, and since: %s", spec.Normalize, spec.Periods.Since)
	}
	spec.Ignore, spec.Numeric, spec.Periods.FitUntil = []string{"at"}, []string{"n"}, "2026-03-03"
	d, _, err := spec.openTable(t.Context(), env, nil)
	if err != nil {
		t.Fatal(err)
	}
	if limits := d.Info().Preprocess.Table.Columns[0].Limits; limits == nil || limits[1] > 2*rows {
		t.Errorf("the limits are %v, so an absurd value would reach the model", limits)
	}
	values := make([]float32, rows)
	for i := 0; i < rows && err == nil; i++ {
		_, err = d.Read(i, values[i:i+1], make([]float32, 1))
	}
	if err := errors.Join(err, Close(d)); err != nil {
		t.Fatal(err)
	}
	if distinct := slices.Compact(slices.Sorted(slices.Values(values))); len(distinct) != rows {
		t.Errorf("%d distinct numbers become %d inputs", rows, len(distinct))
	}
}
