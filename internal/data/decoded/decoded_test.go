package decoded

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const fileBytes = 1000

// addEntry writes a directory whose files were last used so many hours ago.
func addEntry(t *testing.T, dir string, hours map[string]int) string {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	for name, age := range hours {
		must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, fileBytes), 0o600))
		Touch(filepath.Join(dir, name), time.Now().Add(-time.Duration(age)*time.Hour))
	}
	return dir
}

func entry(root, kind string) string { return filepath.Join(root, kind+"-"+strings.Repeat("0", 24)) }

func TestUnusedDataGoesInTheOrderOfItsLastUse(t *testing.T) {
	t.Parallel()
	root := Dir(t.TempDir())
	table := addEntry(t, entry(root, "parts"), map[string]int{SourcesName: 1, "a.rows": 5, "b.rows": 2})
	whole := addEntry(t, entry(root, "csv"), map[string]int{SourcesName: 3, "shard": 9})
	busy := addEntry(t, entry(root, "busy"), map[string]int{SourcesName: 9, "a.rows": 9})
	foreign := addEntry(t, filepath.Join(root, "notes"), map[string]int{SourcesName: 9, "a.rows": 9})
	otherHost := addEntry(t, entry(root, "shared"), map[string]int{SourcesName: 9, "a.rows": 9})
	addEntry(t, otherHost, map[string]int{".reader.00000000-1.part.lock": 2})
	inUse, err := MarkInUse(busy)
	must(t, err)
	defer inUse.Close()

	left := []string{filepath.Join(table, "a.rows"), whole, filepath.Join(table, "b.rows"), table}
	for ; len(left) > 0; left = left[1:] {
		if Evict(Unused(root, root), 1) == 0 || slices.IndexFunc(left, files.Exists) == 0 {
			t.Fatalf("%s is still there", left[0])
		}
		if i := slices.IndexFunc(left[1:], func(path string) bool { return !files.Exists(path) }); i >= 0 {
			t.Fatalf("%s has gone with %s", left[1+i], left[0])
		}
	}
	Evict(Unused(root, root), 1<<30)
	must(t, RemoveUnused(busy))
	must(t, RemoveUnused(otherHost))
	for _, dir := range []string{busy, foreign, otherHost} {
		if !files.Exists(filepath.Join(dir, "a.rows")) {
			t.Errorf("%s was evicted", dir)
		}
	}
}

func TestNothingIsEvictedFromAnotherDirectory(t *testing.T) {
	t.Parallel()
	other := t.TempDir()
	addEntry(t, entry(other, "csv"), map[string]int{SourcesName: 1})
	if items := Unused(other, other); len(items) > 0 {
		t.Errorf("%d items in %s", len(items), other)
	}
}
