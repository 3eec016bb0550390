//go:build unix

package files

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// makeWithModes creates a file or a directory for each name, in order, with exactly the given mode.
func makeWithModes(t *testing.T, root string, names []string, modes []fs.FileMode) {
	t.Helper()
	for i, name := range names {
		path := filepath.Join(root, name)
		create := func() error { return os.WriteFile(path, nil, 0o600) }
		if filepath.Ext(name) == "" {
			create = func() error { return os.Mkdir(path, 0o700) }
		}
		if err := create(); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, modes[i]); err != nil {
			t.Fatal(err)
		}
	}
}

func TestACopyIsNoMoreReadableThanItsSources(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	makeWithModes(t, root,
		[]string{"open.csv", "own.csv", "group.csv", "home", "home/a.csv", "parts", "parts/a.csv", "parts/b.txt"},
		[]fs.FileMode{0o644, 0o600, 0o640, 0o750, 0o644, 0o755, 0o644, 0o600})
	if err := os.Symlink("home/a.csv", filepath.Join(root, "link.csv")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		copy, source string
		want         fs.FileMode
	}{
		{"new/copy.csv", "open.csv", Shared},
		{"copy.csv", "own.csv", Private},
		{"copy.csv", "group.csv", Private},
		{"copy.csv", "home/a.csv", Private},
		{"copy.csv", "link.csv", Private},
		{"home/new/copy.csv", "home/a.csv", Shared},
		{"copy.csv", "parts", Private},
		{"copy.csv", "parts/*.csv", Shared},
		{"copy.csv", "-", Private},
	} {
		if got := PermOfCopy(filepath.Join(root, c.copy), filepath.Join(root, c.source)); got != c.want {
			t.Errorf("%s from %s: got %v, want %v", c.copy, c.source, got, c.want)
		}
	}
}

func TestOnlyANewDirectoryBecomesPrivate(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	makeWithModes(t, root, []string{"prepared"}, []fs.FileMode{0o750})
	for name, want := range map[string]fs.FileMode{"prepared": 0o750, "runs/new/": Private} {
		if err := MkdirPrivate(root + "/" + name); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(root + "/" + name); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v and %v, want the mode %v", name, info, err, want)
		}
	}
}

func TestAClosedEntryOfACacheIsAvoided(t *testing.T) {
	t.Parallel()
	if os.Geteuid() == 0 {
		t.Skip("root can enter every directory")
	}
	root := t.TempDir()
	makeWithModes(t, root, []string{"own", "closed"}, []fs.FileMode{Private, 0})
	for name, isUsed := range map[string]bool{"own": true, "new": true, "closed": false} {
		dir := filepath.Join(root, name)
		if got := CacheEntry(dir); (got == dir) != isUsed || filepath.Dir(got) != root {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
