package search_test

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/tune/search"
)

func TestASearchInMemoryScoresAsOneThatOpensItsData(t *testing.T) {
	lines := []string{
		"model: [dense: {units: {choice: [4, 8]}}, dense: {units: 2, activation: softmax}]",
		"loss: categorical_crossentropy",
		"tune: {objective: val_loss, trials: 2, method: grid}",
	}
	const section = "data: {synthetic: {samples: 50, test_samples: 1, features: 3, classes: 2}}\n"
	withData := section + strings.Join(lines, "\n")
	want, err := search.RunText(t.Context(), withData, search.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	data, _, err := (&dataset.Synthetic{Samples: 50, TestSamples: 1, Features: 3, Classes: 2, Seed: 1}).Generate()
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"  " + strings.Join(lines, "\n  "), "{" + strings.Join(lines, ", ") + "}"} {
		cfg := search.Config{Dir: t.TempDir(), Train: data}
		for range 2 { // the second call resumes
			got, err := search.RunText(t.Context(), text, cfg)
			if err != nil || len(got.Ranking) != 2 || got.Ranking[0].Score != want.Ranking[0].Score {
				t.Fatalf("got %+v, %v\nwant %+v", got.Trials, err, want.Trials)
			}
		}
		if _, err := infer.Load(cfg.Dir); err != nil {
			t.Error(err)
		}
		cfg.Train = dataset.Slice(data, 0, 40)
		for problem, text := range map[string]string{"the data has changed": text, "Config.Train": withData} {
			if _, err := search.RunText(t.Context(), text, cfg); err == nil || !strings.Contains(err.Error(), problem) {
				t.Errorf("got %v, want an error with %q", err, problem)
			}
		}
	}
}
