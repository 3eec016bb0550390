package main

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

func TestALackOfMemoryIsNoUsageError(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte("{data: synthetic, model: [{dense: {units: 4, activation: softmax}}], loss: sparse_categorical_crossentropy}"))
	check(t, err)
	m := quietMain()
	_, err = (&launchCommand{Main: m, dir: t.TempDir(), nodes: 10_000_000}).prepareData(t.Context(), j)
	if err == nil || !strings.Contains(err.Error(), "on 10000000 local nodes") {
		t.Fatalf("got %v", err)
	}
	if code := m.fail(loadError(t.Context(), &run.ConfigError{Err: err})); code != codeFailed {
		t.Errorf("exit code %d", code)
	}
}
