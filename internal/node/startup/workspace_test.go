package startup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// workspace is a directory with data files.
type workspace struct {
	*testing.T
	dir string
}

func newWorkspace(t *testing.T, files map[string]string) *workspace {
	t.Parallel()
	w := &workspace{t, t.TempDir()}
	for name, content := range files {
		w.write(name, []byte(content))
	}
	return w
}

func (w *workspace) at(name string) string { return filepath.Join(w.dir, name) }

func (w *workspace) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *workspace) write(name string, content []byte) {
	w.must(os.MkdirAll(filepath.Dir(w.at(name)), 0o755))
	w.must(os.WriteFile(w.at(name), content, 0o644))
}

// job parses the lines of a job file, in which $ stands for the directory.
func (w *workspace) job(lines ...string) *job.Job {
	w.Helper()
	j, err := job.Parse("job.yaml", []byte(strings.ReplaceAll(strings.Join(lines, "\n"), "$", w.dir)))
	w.must(err)
	return j
}

func (w *workspace) task(from *checkpoint.Snapshot, lines ...string) *step.Task {
	w.Helper()
	t, err := run.Loader{Env: dataset.Env{Dir: w.dir, CacheDir: w.at("cache")}}.Task(w.Context(), w.job(lines...), from)
	w.must(err)
	w.Cleanup(func() { w.must(dataset.Close(t.Train, t.Test)) })
	return t
}

// trained returns a checkpoint of a job, and saves it in the run directory "first".
func (w *workspace) trained(lines ...string) *checkpoint.Snapshot {
	snap := laterState(w.task(nil, lines...))
	w.save(w.at("first/checkpoints"), snap)
	return snap
}

func (w *workspace) save(dir string, snap *checkpoint.Snapshot) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	w.must(err)
	_, err = store.Save(snap)
	w.must(err)
}

// laterState returns a state of a run that is not its initial one.
func laterState(t *step.Task) *checkpoint.Snapshot {
	s := t.Start()
	s.Transition = 5
	s.Params()[0]++
	return step.Snapshot(t, s)
}

var reviews = map[string]string{
	"a/bad/1.txt": "bad bad", "a/good/1.txt": "good good", "a/so-so/1.txt": "fine",
	"c/x/1.txt": "fine", "c/y/1.txt": "good", "c/z/1.txt": "bad",
}

func textModel(classes int) string {
	return fmt.Sprintf("model: [embedding: {input_dim: 4, output_dim: 2}, global_average_pooling1d, dense: {units: %d, activation: softmax}]\n"+
		"loss: sparse_categorical_crossentropy", classes)
}

func texts(fields string) string { return "data: {text_folder: {path: " + fields + "}}" }
