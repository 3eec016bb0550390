package run

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestACheckpointWithoutItsFrozenTensorsIsNoWeightsFile(t *testing.T) {
	w := newWorkspace(t, reviews)
	w.trained(texts("a"), textModel(3))
	file, err := WeightsFile(w.At("first"))
	w.Must(err)
	w.Must(os.WriteFile(filepath.Join(filepath.Dir(file), trainedFile), nil, 0o644))
	if _, err := WeightsFile(w.At("first")); err == nil || !strings.Contains(err.Error(), "dlnode checkpoint tar") {
		t.Errorf("got the error %v, want one that says how to make a complete copy", err)
	}
}
