package agent

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// withClassNames gives a dataset names for its classes.
type withClassNames struct{ dataset.Dataset }

func (n withClassNames) Info() dataset.Info {
	info := n.Dataset.Info()
	info.ClassNames = []string{"a", "b", "c"}
	return info
}

func TestCheckpointsHaveTheNamesOfTheClasses(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	task := must(step.NewTask(j, withClassNames{train}, withClassNames{test}))(t)
	want := step.Snapshot(task, task.Start()).Data
	if len(want) == 0 {
		t.Fatal("the snapshot has no description of the data")
	}
	f := newCluster(t, task)
	f.run(t.Context(), f.config("a", "", 2), f.config("b", "", 2))
	f.checkFinished(fitted(t, task))
	files, err := filepath.Glob(filepath.Join(f.dir, "*", "checkpoints", "*", "*", "data.json"))
	if err != nil || len(files) < 2 {
		t.Fatalf("%q, %v", files, err)
	}
	for _, name := range files {
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s holds %s, want %s; %v", name, got, want, err)
		}
	}
}
