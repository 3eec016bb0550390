package source

import "testing"

func TestTheTemporaryFileOfAParquetTableIsAnnouncedOnce(t *testing.T) {
	t.Parallel()
	table := Table{Path: "testdata/long.parquet", TempDir: t.TempDir(), Kept: NewKept()}
	defer table.Kept.Close() // only read from
	var announced int64
	table.Announce = func(_ string, bytes int64) { announced += bytes }
	for range 2 {
		if err := table.With(t.Context(), func(*Records) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if announced < 5e6 || announced > 6e6 {
		t.Errorf("%d bytes were announced, want about 5 MB", announced)
	}
}
