package diagnose_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
)

func TestABaselineLoadsEachRowGroupOnceThroughASmallCache(t *testing.T) {
	const rows, groupRows, cacheBytes = 600, 50, 2000 // the cache holds two or three of the twelve row groups
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	file, err := parquetfile.Encode(parquetfile.ClickLog(0, rows), groupRows)
	must(err)
	must(os.WriteFile(filepath.Join(dir, "log.parquet"), file, 0o644))
	j, err := job.Parse("job.yaml", []byte(`data:
  csv: {path: log.parquet, in_place: true, target: n, ignore: [color, user, y], missing: median, test_split: 0}
optimizer: {adam: 0.02}
`+linear))
	must(err)
	env := dataset.Env{Dir: dir, CacheDir: t.TempDir(), KeepDir: t.TempDir(), KeepBytes: cacheBytes}
	train, test, err := task.OpenData(t.Context(), j, env)
	must(err)
	t.Cleanup(func() { must(dataset.Close(train, test)) })
	loaded := func() uint64 { return supply.Of(train).Cache.Activity().Work }
	once := loaded() // opening has loaded each row group of the sample
	if size := dataset.RemoteBytes(train); once == 0 || size < 3*cacheBytes {
		t.Fatalf("opening a table of %d bytes has taken %d loads", size, once)
	}
	built, err := step.NewTask(j, train, test)
	must(err)

	before := loaded()
	a := diagnose.Assess(t.Context(), onTrain(built))
	if len(a.Comparisons) == 0 {
		t.Fatalf("no comparison: %q", a.Warnings)
	}
	if got := loaded() - before; got == 0 || got > once {
		t.Errorf("the baseline has taken %d loads, and the whole table takes %d", got, once)
	}
}
