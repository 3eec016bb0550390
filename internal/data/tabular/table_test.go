package tabular

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestATableThatNeedsTooMuchMemoryIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte(strings.Repeat("1,2\n", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := (Source{Path: path}).CheckMemory(1 << 20); err != nil {
		t.Errorf("a megabyte for a thousand rows: %v", err)
	}
	if err := (Source{Path: path}).CheckMemory(1 << 10); err == nil || !strings.Contains(err.Error(), "about 1000 rows and 2 columns needs") {
		t.Errorf("a kilobyte for a thousand rows: %v", err)
	}
}
