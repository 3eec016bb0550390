package step

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
)

// namedClasses is a dataset whose classes have names.
type namedClasses struct {
	dataset.Dataset
	names []string
}

func (c namedClasses) Info() dataset.Info {
	info := c.Dataset.Info()
	info.ClassNames = c.names
	return info
}

// namedTask returns simTask with names for its classes, forked from a snapshot unless that is nil.
func namedTask(t testing.TB, from *checkpoint.Snapshot, names ...string) *Task {
	t.Helper()
	plain := simTask(t)
	train, test, err := plain.Job.Data.(*dataset.Synthetic).Generate()
	if err != nil {
		t.Fatal(err)
	}
	task := must(Fork(plain.Job, namedClasses{train, names}, namedClasses{test, names}, from))(t)
	return task
}

func TestClassNamesArePartOfTheRunFingerprint(t *testing.T) {
	none, abc, xyz := simTask(t), namedTask(t, nil, "a", "b", "c"), namedTask(t, nil, "x", "y", "z")
	if none.Trajectory == abc.Trajectory || abc.Trajectory == xyz.Trajectory {
		t.Error("the run fingerprint does not depend on the names of the classes")
	}
	if abc.Trajectory != namedTask(t, nil, "a", "b", "c").Trajectory {
		t.Error("the same names give two run fingerprints")
	}
	diff := abc.Identity().Differences("here", "there", xyz.Identity())
	if len(diff) != 1 || !strings.HasPrefix(diff[0], "data: class names or input preprocessing: ") {
		t.Errorf("the differences are %q", diff)
	}
	// The model is the same.
	one := must(Fit(t.Context(), none, 1, nil))(t)
	other := must(Fit(t.Context(), abc, 1, nil))(t)
	if one.Model != other.Model {
		t.Errorf("the model is %x with names and %x without", other.Model, one.Model)
	}
}

// A fork has the preprocessing of its own dataset, not that of the checkpoint.
func TestCopiedAndForkedStatesHavePreprocessing(t *testing.T) {
	task := namedTask(t, nil, "a", "b", "c")
	sent := must(checkpoint.Unmarshal(checkpoint.Marshal(Snapshot(task, task.start))))(t)
	copied := must(FromSnapshot(task, sent))(t)
	if Digest(task, copied) != checkpoint.Digest(sent) || !bytes.Equal(sent.Data, task.preprocessing) {
		t.Errorf("the copy has %s, want %s", sent.Data, task.preprocessing)
	}
	fork := namedTask(t, sent, "x", "y", "z")
	if got := Snapshot(fork, fork.start).Data; !bytes.Contains(got, []byte(`"x"`)) || bytes.Contains(got, []byte(`"a"`)) {
		t.Errorf("the fork has %s", got)
	}
	if fork.startDigest == task.startDigest {
		t.Error("a fork with other class names has the same initial state")
	}
}

// Old checkpoints have no data.json; their digests must stay valid.
func TestStateWithoutPreprocessingHasNoData(t *testing.T) {
	task := simTask(t)
	if s := Snapshot(task, task.start); s.Data != nil {
		t.Errorf("%s", s.Data)
	}
}
