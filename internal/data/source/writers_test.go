package source

import (
	"archive/zip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// writers holds tables of deltalake 1.7, Spark 3.5 with Delta Lake 3.2, and DuckDB 2.0. Each has the IDs 0 to 8 and is
// partitioned by city. In the Delta tables, rows with v=old were overwritten, and then ID 3 was deleted. deltalake
// then appended the IDs 9 to 17 with a new column. The two unsupported tables have only their logs.
const writers = "testdata/writers.zip"

func extractWriters(t *testing.T) (dir string) {
	t.Helper()
	z, err := zip.OpenReader(writers)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close() // only read from
	dir = t.TempDir()
	if err := os.CopyFS(dir, z); err != nil {
		t.Fatal(err)
	}
	return dir
}

// sortedRows returns the header and the sorted rows of the table at path, or the error.
func sortedRows(t *testing.T, path string) string {
	t.Helper()
	text, notes := contents(t, Table{Path: path, Partitions: true})
	if text == "" {
		return notes
	}
	rows := strings.Split(text, " | ")
	slices.Sort(rows[1:])
	return strings.Join(rows, " ")
}

const (
	allRows = "city,id,v ,2,new ,5,new ,8,new New York,0,new New York,3,new New York,6,new " +
		"a/b:100%,1,new a/b:100%,4,new a/b:100%,7,new"
	currentRows = "city,id,v ,2,new ,5,new ,8,new New York,0,new New York,6,new " +
		"a/b:100%,1,new a/b:100%,4,new a/b:100%,7,new"
)

func TestTablesHaveTheRowsThatTheirWritersRead(t *testing.T) {
	for _, root := range []string{writers, extractWriters(t)} {
		for table, want := range map[string]string{
			"spark":               allRows,
			"duckdb":              allRows,
			"v2_checkpoint":       currentRows,
			"checkpoint_in_parts": currentRows,
			"deltalake/city=New%20York": "city,id,v,extra New York,0,new, New York,12,new,1.5 New York,15,new,1.5 " +
				"New York,6,new, New York,9,new,1.5",
			"deletion_vectors": "it uses deletion vectors, which dlnode does not read (run REORG",
			"column_mapping":   "it uses column mapping, which dlnode does not read (convert it",
		} {
			got := sortedRows(t, filepath.Join(root, table))
			if got != want && !(strings.HasPrefix(want, "it uses") && strings.Contains(got, want)) {
				t.Errorf("%s in %s:\n%s\nwant %s", table, root, got, want)
			}
		}
	}
}

func TestADeltaLogMustBeCompleteFromACheckpointOn(t *testing.T) {
	for _, c := range []struct {
		table   string
		removed []string // patterns in the log
		want    string
	}{
		{"v2_checkpoint", []string{"*0[012].json"}, currentRows},
		{"v2_checkpoint", []string{"_sidecars/*"}, "_delta_log/_sidecars/"},
		{"checkpoint_in_parts", []string{"*0[012].json"}, currentRows},
		{"checkpoint_in_parts", []string{"*.0000000001.*"}, currentRows},
		{"checkpoint_in_parts", []string{"*.0000000001.*", "*01.json"}, "lacks 00000000000000000001.json"},
		{"deltalake", []string{"*0[01].json"}, " New York,0,new, New York,12,new,1.5 "},
		{"deltalake", []string{"*02.json"}, "lacks 00000000000000000002.json"},
	} {
		table := filepath.Join(extractWriters(t), c.table)
		for _, pattern := range c.removed {
			paths, err := filepath.Glob(filepath.Join(table, "_delta_log", pattern))
			if len(paths) == 0 {
				t.Fatalf("no %s in %s: %v", pattern, c.table, err)
			}
			for _, path := range paths {
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got := sortedRows(t, table); !strings.Contains(got, c.want) {
			t.Errorf("%s without %s:\n%s\nwant %s", c.table, c.removed, got, c.want)
		}
	}
}
