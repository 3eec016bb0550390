package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// simTask returns a small task with dropout, validation, and early stopping that restores the best
// weights.
func simTask(t testing.TB) *Task {
	t.Helper()
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	task, err := NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func (s *State) clone() *State {
	c := &State{Meta: s.Meta.Clone(), params: slices.Clone(s.params), best: slices.Clone(s.best), inRounds: s.inRounds}
	for _, v := range s.slots {
		c.slots = append(c.slots, slices.Clone(v))
	}
	return c
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
