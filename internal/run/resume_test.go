package run

import (
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// forkedTask returns the task of a small job with so many epochs, forked from a state unless that is nil.
func forkedTask(t *testing.T, epochs int, from *checkpoint.Snapshot) *step.Task {
	t.Helper()
	j, data, test, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	j.Epochs = epochs
	task, err := step.Fork(j, data, test, from)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

// laterState returns a state of a run that is not its initial one.
func laterState(task *step.Task) *checkpoint.Snapshot {
	s := task.Start()
	s.Transition = 5
	s.Params()[0]++
	return step.Snapshot(task, s)
}

func existingIn(t *testing.T, task *step.Task, dir string) Existing {
	t.Helper()
	b, err := Loader{}.FindRun(t.Context(), task.Job, dir)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// keep calls Prepared.Keep for a task.
func keep(t *testing.T, task *step.Task, dir string) Prepared {
	t.Helper()
	p := Prepared{Existing: existingIn(t, task, dir), Task: task}
	if err := p.Keep(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p
}

// saveIn saves a state in a directory, as the nodes of its run do.
func saveIn(t *testing.T, dir string, snap *checkpoint.Snapshot) {
	t.Helper()
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Save(snap); err != nil {
		t.Fatal(err)
	}
}

// With the same job, too: later commands could not tell which of the two runs is meant.
func TestAForkDoesNotStartInTheDirectoryOfAnotherRun(t *testing.T) {
	t.Parallel()
	dir, run := t.TempDir(), forkedTask(t, 4, nil)
	saveIn(t, dir, laterState(run))
	fork := forkedTask(t, 4, laterState(run))
	b := keep(t, fork, dir)
	if versions, err := b.store.Versions(fork.Trajectory); len(versions) > 0 || err != nil {
		t.Errorf("the directory has its states %v, %v", versions, err)
	}
}

// Earlier releases wrote no initial state. Once --fork was repeated, with more epochs here, it is there for both runs.
func TestAForkOfAnEarlierReleaseNeedsForkOnce(t *testing.T) {
	t.Parallel()
	dir, from := t.TempDir(), laterState(forkedTask(t, 4, nil))
	short, long := forkedTask(t, 4, from), forkedTask(t, 7, from)
	saveIn(t, dir, laterState(short))
	if start, err := existingIn(t, long, dir).start(); start != nil || err != nil {
		t.Fatalf("a initial state that nobody has written: %v, %v", start, err)
	}
	keep(t, long, dir)
	for _, task := range []*step.Task{short, long} {
		start, err := existingIn(t, task, dir).start()
		if err != nil || start == nil {
			t.Fatalf("%d epochs: no initial state, %v", task.Job.Epochs, err)
		}
		if again := forkedTask(t, task.Job.Epochs, start); again.Trajectory != task.Trajectory {
			t.Errorf("%d epochs: another run starts with the initial state", task.Job.Epochs)
		}
	}
}
