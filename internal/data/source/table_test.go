package source

import (
	"archive/zip"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// writeParts writes tables to a new directory, and also to all.zip in it. It makes that directory the working directory.
func writeParts(t *testing.T) {
	t.Helper()
	tree := fstest.MapFS{}
	var packed strings.Builder
	gz := gzip.NewWriter(&packed)
	if _, err := gz.Write([]byte("x,y\n1,a\n")); err != nil || gz.Close() != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"packed/a.csv.gz": packed.String(),
		"hub/README.md":   "text", "hub/dataset_info.json": "{}",
		"hub/data/train-2.csv": "x,y\n1,a\n2,a\n", "hub/data/train-10.csv": "y,x\nb,3\n",
		"hub/data/validation-0.jsonl": `{"y": "a", "x": 4}`, "hub/data/test-0.csv": "x,y\n5,b\n",
		"spark/part-0.csv": "x,y\n1,a\n", "spark/part-1.csv": "x,y\n", "spark/part-2.csv": "x,y\n2,b\n",
		"spark/_temporary/part-3.csv": "x,y\n9,b\n", "spark/.part-0.csv.crc": "?",
		"contest/train.csv": "x,y\n1,a\n", "contest/test.csv": "x\n2\n", "contest/sample_submission.csv": "y\na\n",
		"broken/train/0.csv": "x,y\n1,a\n", "broken/train/1.csv": "x,y\n2,a\n3,a\n4\n",
		"mixed/a.csv": "x,y\n1,a\n", "mixed/b.csv": "x,z\n1,a\n",
		"hive/year=2024/0.csv": "x,y\n1,a\n", "hive/year=2025/0.csv": "x,y\n2,a\n",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	t.Chdir(t.TempDir())
	var b strings.Builder
	z := zip.NewWriter(&b)
	if err := errors.Join(z.AddFS(tree), z.Close(), os.CopyFS(".", tree)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("all.zip", []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// describe returns the rows of the three splits, each with its ID and origin, and the notes; or the error.
func describe(t *testing.T, s Table) string {
	t.Helper()
	var b strings.Builder
	err := s.With(t.Context(), func(g *Records) error {
		for _, part := range []string{"train", "validation", "test"} {
			fmt.Fprintf(&b, "%s:", part)
			if err := g.Each(t.Context(), g.Rows(part), func(row int, fields [][]byte) error {
				fmt.Fprintf(&b, " %d=%s%s@%s", g.ID(row), fields[0], fields[1], filepath.ToSlash(g.Origin(row)))
				return nil
			}); err != nil {
				return err
			}
			b.WriteString("\n")
		}
		for _, n := range g.Notes {
			fmt.Fprintln(&b, n.Text)
		}
		return nil
	})
	if err != nil {
		return filepath.ToSlash(err.Error())
	}
	return b.String()
}

func TestATableMayConsistOfSeveralFiles(t *testing.T) {
	writeParts(t)
	const train = "train: 0=1a@train-2.csv:2 1=2a@train-2.csv:3 2=3b@train-10.csv:2\n"
	for _, c := range []struct {
		Table
		want string
	}{
		{Table{Path: "hub"}, train + "validation: 3=4a@validation-0.jsonl:1\ntest: 4=5b@test-0.csv:2\ntraining files: train-2.csv, train-10.csv\n"},
		{Table{Path: "hub/*/train-*", Test: "hub/data/t*"}, "test: 3=5b@test-0.csv:2\n"},
		{Table{Path: "hub/data/train-*"}, train},
		{Table{Path: "hub/data/test-*"}, "train: 0=5b@test-0.csv:2\n"},
		{Table{Path: "hub", TestSplit: 0.4}, "validation: 3=4a@validation-0.jsonl:1\ntest: 2=3b@train-10.csv:2\n"},
		{Table{Path: "hub", TestSplit: 0.4}, "unused files: test-0.csv"},
		{Table{Path: "hub/data/train-2.csv", Test: "hub"}, "test: 2=5b@test-0.csv:2\n"},
		{Table{Path: "spark"}, "train: 0=1a@part-0.csv:2 1=2b@part-2.csv:2\n"},
		{Table{Path: "packed", TempDir: t.TempDir()}, "train: 0=1a@a.csv.gz:2\n"},
		{Table{Path: "contest"}, "the test files are not used: "},
		{Table{Path: "hive"}, "partitions that are not read as columns: year"},
		{Table{Path: "broken"}, "broken/train/1.csv:4: 1 fields, want 2"},
		{Table{Path: "mixed"}, "mixed/b.csv:1: the columns are x, z, but "},
		{Table{Path: "hub/*.parquet"}, "hub/*.parquet: no tables found"},
		{Table{Path: "hub/data/[tv][ea]*"}, "but no training files"},
	} {
		for _, root := range []string{"", "all.zip"} {
			s := c.Table
			s.Path = filepath.Join(root, s.Path)
			if s.Test != "" {
				s.Test = filepath.Join(root, s.Test)
			}
			if got := describe(t, s); !strings.Contains(got, c.want) {
				t.Errorf("%+v:\n%s\nwant %s", s, got, c.want)
			}
		}
	}
}

func TestTheHashOfATableDependsOnItsFilesAndTheirSplits(t *testing.T) {
	writeParts(t)
	seen := map[[32]byte]string{}
	add := func(what, path string) {
		sum, err := (&Table{Path: path}).Digest(t.Context(), Versions{})
		if err != nil {
			t.Fatal(err)
		}
		if other, ok := seen[sum]; ok {
			t.Errorf("%s and %s have the same hash", what, other)
		}
		seen[sum] = what
	}
	for _, path := range []string{"hub", "all.zip/hub", "all.zip/mixed/a.csv", "all.zip/mixed/b.csv"} {
		add(path, path)
	}
	if err := os.Rename("hub/data/test-0.csv", "hub/data/validation-1.csv"); err != nil {
		t.Fatal(err)
	}
	add("a renamed part", "hub")
	if err := os.WriteFile("hub/data/train-10.csv", []byte("x,y\n7,a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	add("a changed part", "hub")
}

func TestASingleFileKeepsItsPath(t *testing.T) {
	writeParts(t)
	for _, path := range []string{"./mixed/a.csv", "./missing.csv"} {
		if f, err := FindFiles(path); err != nil || len(f.All()) != 1 || f.Train[0] != path {
			t.Errorf("%s: %+v, %v", path, f, err)
		}
	}
}

func TestTheMemoryCheckCountsZipMembersAndTestFiles(t *testing.T) {
	writeParts(t)
	err := (&Table{Path: "all.zip/hub/data/train-*", Test: "spark/part-0.csv"}).CheckMemory(1)
	if err == nil || !strings.Contains(err.Error(), "about 7 rows and 2 columns") {
		t.Errorf("got %v, want 7 lines", err)
	}
}

func TestATableThatNeedsTooMuchMemoryIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte(strings.Repeat("1,2\n", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := (&Table{Path: path}).CheckMemory(1 << 20); err != nil {
		t.Errorf("a megabyte for a thousand rows: %v", err)
	}
	if err := (&Table{Path: path}).CheckMemory(1 << 10); err == nil || !strings.Contains(err.Error(), "about 1000 rows and 2 columns needs") {
		t.Errorf("a kilobyte for a thousand rows: %v", err)
	}
}
