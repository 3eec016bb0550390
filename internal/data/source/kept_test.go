package source

import (
	"os"
	"path/filepath"
	"testing"

	reader "github.com/dlnode/dlnode/internal/data/table"
)

func TestAKeptFileIsParsedAgainOnlyIfItOrItsFormatChanges(t *testing.T) {
	t.Parallel()
	table := Table{Path: filepath.Join(t.TempDir(), "a.csv"), Kept: NewKept()}
	defer table.Kept.Close()
	var last *reader.Table
	for _, step := range []struct {
		write    string
		noHeader bool
		rows     int
		reused   bool
	}{
		{"a,b\n1,2\n", false, 1, false},
		{"", false, 1, true},
		{"a,b\n1,2\n3,4\n", false, 2, false},
		{"", true, 3, false},
	} {
		if step.write != "" {
			if err := os.WriteFile(table.Path, []byte(step.write), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		table.Format.NoHeader = step.noHeader
		err := table.With(t.Context(), func(r *Records) error {
			now := r.parts[0].rowReader.(*tableFile).Table
			if r.Len() != step.rows || now == last != step.reused {
				t.Errorf("%+v: %d rows, reused: %t", step, r.Len(), now == last)
			}
			last = now
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
