package tuner

import (
	"errors"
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

func TestATrialKeepsItsFilesUntilItsJobChanges(t *testing.T) {
	t.Parallel()
	d := Dir(t.TempDir())
	log := filepath.Join(string(d.Trial(7)), "node-1", "journal.jsonl")
	for _, c := range []struct {
		job  string
		kept bool
	}{{"epochs: 1", true}, {"epochs: 1", true}, {"epochs: 2", false}} {
		if err := errors.Join(write(log, nil), d.saveJob(7, []byte(c.job))); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(d.Job(7)); err != nil || string(got) != c.job {
			t.Errorf("the job is %q (%v), want %q", got, err, c.job)
		}
		if _, err := os.Stat(log); (err == nil) != c.kept {
			t.Errorf("%s: the journal is kept: %v, want %v", c.job, err == nil, c.kept)
		}
	}
}
