package table

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTooManyRowsAreSeenAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte("a,b\n"+strings.Repeat("1,2\n", headBytes/4)), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Estimate(path)
	if want := (Size{Bytes: headBytes + 4, Rows: headBytes/4 + 1, Columns: 2}); err != nil || s != want || s.Check() != nil {
		t.Errorf("%+v, %v, %v; want %+v", s, err, s.Check(), want)
	}
	if err := os.Truncate(path, 1<<40); err != nil { // a hole, which takes no room on the disk
		t.Skipf("the file system has no large files: %v", err)
	}
	if s, err = Estimate(path); err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err == nil || !strings.Contains(err.Error(), "the limit is 2147 million") {
		t.Errorf("%+v: %v", s, err)
	}
}

func TestTheTextOfConvertedTablesCountsAsMemory(t *testing.T) {
	const object = `{"first": 12, "second": "ab"}`
	for text, want := range map[string]Size{
		squares(t, 300):                                     {Rows: 300, Columns: 2},
		strings.Repeat(object+"\n", 100):                    {Rows: 100, Columns: 2},
		"[" + strings.Repeat(object+",", 99) + object + "]": {Rows: 100, Columns: 2},
	} {
		path := filepath.Join(t.TempDir(), "a")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Estimate(path)
		if err != nil || s.Rows != want.Rows || s.Columns != want.Columns || s.Bytes < 4*s.Rows || s.Bytes > 30*s.Rows {
			t.Errorf("%.10q: %+v, %v; want %+v", text, s, err, want)
		}
		if s.Bytes = 1 << 30; s.memory(true) < s.Bytes != strings.HasPrefix(text, parquetMagic) { // its columns are mapped
			t.Errorf("%.10q: %d bytes of memory for %d bytes of text", text, s.memory(true), s.Bytes)
		}
	}
}

func TestACompressedTableIsEstimatedByItsText(t *testing.T) {
	const rows = headBytes / 2
	var file bytes.Buffer
	z := gzip.NewWriter(&file)
	_, err := io.WriteString(z, strings.Repeat("1,2\n", rows))
	path := filepath.Join(t.TempDir(), "a.csv.gz")
	if err = errors.Join(err, z.Close(), os.WriteFile(path, file.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	if s, err := Estimate(path); err != nil || s != (Size{Bytes: 4 * rows, Rows: rows, Columns: 2}) {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestEveryTableCountsAsMemoryWhereFilesAreNotMapped(t *testing.T) {
	t.Parallel()
	for _, s := range []Size{{Bytes: 1 << 30}, {Bytes: 1 << 30, inBlocks: true}} {
		if got := s.memory(false); got != s.Bytes {
			t.Errorf("%+v needs %d bytes", s, got)
		}
	}
}
