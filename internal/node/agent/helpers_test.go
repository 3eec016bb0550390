package agent

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// smallTask has dropout, validation, and early stopping that restores the best weights.
func smallTask(t testing.TB) *step.Task {
	t.Helper()
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	task, err := step.NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}
