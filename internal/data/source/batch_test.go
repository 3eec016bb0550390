package source

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestBatchesHaveTheFieldsOfTheRowsInAnyMixOfFiles(t *testing.T) {
	t.Parallel()
	parquet, err := os.ReadFile("../../../dataset/testdata/nested.parquet")
	if err != nil {
		t.Fatal(err)
	}
	csv := []byte("y,user,features\nb,\"{\"\"age\"\": 7}\",\"[4,5,6]\"\nb,,\n")
	table := Table{Path: t.TempDir(), Test: filepath.Join(t.TempDir(), "test.parquet")}
	for path, content := range map[string][]byte{filepath.Join(table.Path, "a.csv"): csv, table.Test: parquet} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err = table.With(t.Context(), func(r *Records) error {
		shapes, err := r.NestedColumns(t.Context())
		if err != nil {
			return err
		}
		r.Spread(2, *shapes[2])
		r.Clean = func(column int, field []byte) []byte { return append([]byte{byte('0' + column)}, field...) }
		for _, c := range []struct{ rows, columns []int }{
			{[]int{0, 1, 2, 3, 4}, []int{1, 0}}, {[]int{2, 4}, []int{2, 0, 0}}, {[]int{0, 3}, []int{0, 4}},
			{[]int{2, 3, 4}, []int{5, 0, 3}},
		} {
			seen := 0
			err := r.EachBatch(t.Context(), c.rows, c.columns, func(b *Batch) error {
				for i, row := range b.Rows {
					want, err := r.Fields(row, nil)
					if err != nil {
						return err
					}
					for k, at := range c.columns {
						if got := b.Columns[k].Field(i); row != c.rows[seen] || !bytes.Equal(got, want[at]) {
							t.Errorf("row %d, column %d: got %q, want %q", row, at, got, want[at])
						}
					}
					seen++
				}
				return nil
			})
			if err != nil || seen != len(c.rows) {
				t.Errorf("%v: %d rows, %v", c, seen, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
