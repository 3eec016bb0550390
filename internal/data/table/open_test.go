//go:build unix

package table

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/paging"
)

func TestAMappedFileThatIsChangedIsAnError(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "a.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size = 1 << 16
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	unchanged, err := watch(f, "a.csv")
	if err != nil || unchanged() != nil {
		t.Fatalf("before the change: %v, %v", err, unchanged())
	}
	b, unmap, err := paging.Map(f, size)
	if err != nil {
		t.Fatal(err)
	}
	defer unmap()
	last := func() error {
		if b[size-1] != 0 {
			t.Error("a hole is not 0")
		}
		return nil
	}
	if err := Guard(last); err != nil {
		t.Errorf("the whole file: %v", err)
	}
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	if err := Guard(last); err == nil || !strings.Contains(err.Error(), "the file may have been modified") {
		t.Errorf("a missing part: %v", err)
	}
	if err := unchanged(); err == nil || !strings.Contains(err.Error(), "a.csv was modified") {
		t.Errorf("after the change: %v", err)
	}
}

func TestGuardKeepsOtherPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("the use of a nil pointer is no panic")
		}
	}()
	var p *Table
	_ = Guard(func() error { p.width++; return nil })
}
