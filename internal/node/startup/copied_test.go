package startup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

// The copy of an earlier release is adopted and deleted. A directory "data" that has a file of the user is not touched.
func TestRemovingTheCopyKeepsTheFilesOfTheUser(t *testing.T) {
	const blocks = "pack-0123456789abcdef01234567/blocks"
	old := []string{"dataset.json", blocks}
	for _, names := range [][]string{old, {"dataset.json"}, {"train.csv", blocks}, {"pack-1/a.png"}} {
		run := t.TempDir()
		for _, name := range names {
			path := filepath.Join(run, "data", name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(adoptOldCopy(run, rundir.Dir(run).Cache()), RemoveCopiedData(run)); err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(run, "data", name)); errors.Is(err, fs.ErrNotExist) != slices.Equal(names, old) {
				t.Errorf("%s of %q: %v", name, names, err)
			}
		}
		if _, err := os.Stat(rundir.Dir(run).Cache()); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the copy next to %q: %v", names, err)
		}
	}
}
