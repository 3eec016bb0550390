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
	file, err := WeightsFile(w.at("first"))
	w.must(err)
	w.must(os.WriteFile(filepath.Join(filepath.Dir(file), trainedFile), nil, 0o644))
	if _, err := WeightsFile(w.at("first")); err == nil || !strings.Contains(err.Error(), "dlnode checkpoint tar") {
		t.Errorf("got the error %v, want one that says how to make a complete copy", err)
	}
}
