package table

import (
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
	if want := (Size{headBytes + 4, headBytes/4 + 1, 2}); err != nil || s != want || s.Check() != nil {
		t.Errorf("%+v, %v, %v; want %+v", s, err, s.Check(), want)
	}
	if err := os.Truncate(path, 1<<40); err != nil { // a hole, which takes no room on the disk
		t.Skipf("the file system has no large files: %v", err)
	}
	if s, err = Estimate(path); err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err == nil || !strings.Contains(err.Error(), "the limit of 2147 million") {
		t.Errorf("%+v: %v", s, err)
	}
}
