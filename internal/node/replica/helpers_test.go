package replica

import (
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// simTask returns a small task with dropout, validation, and early stopping with the best weights.
func simTask(t testing.TB) *step.Task {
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
