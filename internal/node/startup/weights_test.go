package startup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

func TestACheckpointWithoutItsFrozenTensorsIsNoWeightsFile(t *testing.T) {
	w := newWorkspace(t, reviews)
	w.trained(texts("a"), textModel(3))
	file, err := WeightsFile(w.at("first"))
	w.must(err)
	w.must(os.WriteFile(filepath.Join(filepath.Dir(file), trainedFile), nil, 0o644))
	if _, err := WeightsFile(w.at("first")); err == nil || !strings.Contains(err.Error(), "dlnode checkpoint tar") {
		t.Errorf("got the error %v, want one that says how to make a complete copy", err)
	}
}

func TestSharedCheckpointsAreResumedAfterVersion0WasDeleted(t *testing.T) {
	w := newWorkspace(t, nil)
	lines := []string{
		"data: {synthetic: {samples: 2, test_samples: 1, features: 1024, classes: 2}}", "loss: sparse_categorical_crossentropy", "epochs: 1",
		"model: [{dense: {units: 1024, trainable: false}}, {dense: {units: 2, activation: softmax}}]",
	}
	w.trained(lines...)
	lines = append(lines, "weights: $/first")
	task, dir := w.task(nil, lines...), w.at("node/checkpoints")
	saveIn(t, dir, task.ForkStart())
	saveIn(t, dir, laterState(task))
	shared, err := filepath.Glob(filepath.Join(dir, "*", "*", trainedFile))
	if err != nil || len(shared) != 1 {
		t.Fatalf("checkpoints that share tensors: %q, %v", shared, err)
	}
	w.must(os.RemoveAll(filepath.Join(shared[0], "../../000000000000")))

	c := w.node("node", nil, lines...)
	c.Expect, c.Line = 1, func(l report.Line) {
		if l.Event != nil && l.Event.EventKind() == report.EventCorrupt {
			t.Error(l.Event.Text)
		}
	}
	_, err = Run(t.Context(), c)
	w.must(err)
}
