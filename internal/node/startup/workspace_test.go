package startup

import (
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/testdir"
)

// workspace is a directory with data files.
type workspace struct{ testdir.Dir }

func newWorkspace(t *testing.T, files map[string]string) *workspace {
	t.Parallel()
	return &workspace{testdir.New(t, files)}
}

func (w *workspace) task(from *checkpoint.Snapshot, lines ...string) *step.Task {
	w.Helper()
	env := dataset.Env{Dir: w.Path, CacheDir: w.At("cache")}
	t, err := run.Loader{Env: env}.Task(w.Context(), w.Job(lines...), from)
	w.Must(err)
	w.Cleanup(func() { w.Must(dataset.Close(t.Train, t.Test)) })
	return t
}

// trained returns a checkpoint of a job, and saves it in the run directory "first".
func (w *workspace) trained(lines ...string) *checkpoint.Snapshot {
	snap := laterState(w.task(nil, lines...))
	w.save(w.At("first/checkpoints"), snap)
	return snap
}

func (w *workspace) save(dir string, snap *checkpoint.Snapshot) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	w.Must(err)
	_, err = store.Save(snap)
	w.Must(err)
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
