package examples

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/job"
)

func TestClusterVariantsTrainTheModelsOfTheirExamples(t *testing.T) {
	paths, err := filepath.Glob("cluster/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("%d variants (%v)", len(paths), err)
	}
	parse := func(path string) *job.Job {
		j, err := job.Parse(path, []byte(read(t, path)))
		if err != nil {
			t.Fatal(err)
		}
		return j
	}
	for _, path := range paths {
		variant, example := parse(path), parse(filepath.Base(path))
		if variant.Sync == nil {
			t.Errorf("%s has no sync", path)
		}
		variant.Sync, variant.Batch, variant.Optimizer = nil, example.Batch, example.Optimizer
		variant.Epochs, variant.StepsPerEpoch = example.Epochs, example.StepsPerEpoch
		if diff := job.Diff(variant.Canonical(), example.Canonical()); len(diff) > 0 {
			t.Errorf("%s differs from its example: %s", path, strings.Join(diff, "; "))
		}
	}
}
