package tuner

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestPruneKeepsEventFiles(t *testing.T) {
	t.Parallel()
	d := Dir(t.TempDir())
	trial := string(d.Trial(7))
	kept := []string{"job.yaml", "node-1/events.out.tfevents.1.dlnode.2", "node-1/train/events.out.tfevents.1.dlnode.2", "result.json"}
	for _, name := range append([]string{"checkpoints/a/manifest.json", "node-1/journal.jsonl", "node-2/journal.jsonl"}, kept...) {
		path := filepath.Join(trial, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.prune(7); err != nil {
		t.Fatal(err)
	}
	var got []string
	if err := fs.WalkDir(os.DirFS(trial), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			got = append(got, path)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, kept) {
		t.Errorf("after prune there are %v, want %v", got, kept)
	}
	if _, err := os.Stat(filepath.Join(trial, "node-2")); err == nil {
		t.Error("the directory of a node without event files remains")
	}
}
