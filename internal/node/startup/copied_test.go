package startup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestRemovingTheCopyKeepsTheFilesOfTheUser(t *testing.T) {
	w := newWorkspace(t, nil)
	spec := w.job("data: {csv: {path: a.csv, target: y}}", "model: [{dense: {units: 1}}]", "loss: mean_squared_error").Data.(dataset.Spec)
	const cached = "pack-0123456789abcdef01234567"
	for _, own := range []string{"train.csv", "dataset.json", "pack-1/a.png"} {
		dir := t.TempDir()
		for _, name := range []string{own, cached + "/index.json"} {
			path := filepath.Join(dir, name)
			w.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("{}"), 0o644)))
		}
		w.must(removeCopy(dir, spec))
		if _, err := os.Stat(filepath.Join(dir, own)); err != nil {
			t.Errorf("the user's file: %v", err)
		}
		if _, err := os.Stat(filepath.Join(dir, cached)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the cached blocks are still there next to %s: %v", own, err)
		}
	}
}
