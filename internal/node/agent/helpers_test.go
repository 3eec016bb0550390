package agent

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// smallTask has dropout, validation, and early stopping that restores the best weights.
func smallTask(t testing.TB) *step.Task { return changedTask(t, testjobs.Stopping, func(*job.Job) {}) }

// changedTask returns the task of a job of package testjobs, after a change.
func changedTask(t testing.TB, of func() (*job.Job, dataset.Dataset, dataset.Dataset, error), change func(*job.Job)) *step.Task {
	t.Helper()
	j, train, test, err := of()
	if err != nil {
		t.Fatal(err)
	}
	change(j)
	return must(step.NewTask(j, train, test))(t)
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
