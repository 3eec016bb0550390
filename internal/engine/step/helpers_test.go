package step

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// simTask returns a small task with dropout, validation, and early stopping that restores the best weights.
func simTask(t testing.TB) *Task { return changedTask(t, testjobs.Stopping, func(*job.Job) {}) }

// changedTask returns the task of a job of package testjobs, after a change.
func changedTask(t testing.TB, of func() (*job.Job, dataset.Dataset, dataset.Dataset, error), change func(*job.Job)) *Task {
	t.Helper()
	j, train, test, err := of()
	if err != nil {
		t.Fatal(err)
	}
	change(j)
	return must(NewTask(j, train, test))(t)
}

// openTask opens the data of a job, until the end of the test, and returns its task.
func openTask(t testing.TB, j *job.Job) (*Task, error) {
	env := dataset.Env{}
	if _, generated := j.Data.(*dataset.Synthetic); !generated {
		env.CacheDir = t.TempDir()
	}
	train, test, err := task.OpenData(t.Context(), j, env)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { dataset.Close(train, test) })
	return NewTask(j, train, test)
}

func parseJob(t testing.TB, format string, args ...any) *job.Job {
	t.Helper()
	return must(job.Parse("job.yaml", fmt.Appendf(nil, format, args...)))(t)
}

// textTask returns the task of a job file, under the newest numerics version.
func textTask(t testing.TB, format string, args ...any) *Task {
	t.Helper()
	return must(openTask(t, parseJob(t, format, args...)))(t)
}

// writeTemp writes a file and returns its path.
func writeTemp(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// solo returns a Solo at the start of a task, which the end of the test closes.
func solo(t testing.TB, task *Task, threads int) *Solo {
	s := newSolo(task, task.Start(), threads)
	t.Cleanup(s.Close)
	return s
}

// advance makes the next state change.
func (s *Solo) advance(t testing.TB) {
	if err := s.next(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Commit()
}

// finalState trains to the end.
func finalState(t *testing.T, task *Task) *State {
	s := solo(t, task, 2)
	must(s.fit(t.Context(), nil))(t)
	return s.state
}

func (s *State) clone() *State {
	c := &State{Meta: s.Meta.Clone(), params: slices.Clone(s.params), best: slices.Clone(s.best), watchedSlots: s.watchedSlots}
	c.dense, c.denseSlots, c.averaged = s.dense, s.denseSlots, s.averaged
	for _, v := range s.slots {
		c.slots = append(c.slots, slices.Clone(v))
	}
	return c
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
