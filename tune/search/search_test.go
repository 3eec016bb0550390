package search_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"testing"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/tune"
	"github.com/dlnode/dlnode/tune/search"
)

// Search for the best layer size and learning rate, then load the best model.
func Example() {
	dir, err := os.MkdirTemp("", "search")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	result, err := search.Run(context.Background(), "testdata/search.yaml", search.Config{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	best := result.Ranking[0]
	fmt.Printf("best of %d trials: %s %.2f\n", len(result.Trials), result.Search.Objective.Name, best.Score)
	for _, p := range result.Search.Params {
		fmt.Printf("%s: %s\n", p.Name, p.Text(best.Values[p.Name]))
	}
	model, err := infer.Load(dir)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(model.Step, "steps")
	// Output:
	// best of 9 trials: val_accuracy 0.80
	// model[0].dense.units: 16
	// optimizer.sgd.learning_rate: 0.1
	// 81 steps
}

func TestAnInterruptedSearchResumesWithTheSameResults(t *testing.T) {
	const file = "testdata/search.yaml"
	want, err := search.Run(t.Context(), file, search.Config{Dir: t.TempDir(), Workers: 1})
	if err != nil || !want.Finished {
		t.Fatalf("finished: %v, error: %v", want.Finished, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg := search.Config{Dir: t.TempDir(), Workers: 3, Ended: func(tune.Result) { cancel() }}
	if part, err := search.Run(ctx, file, cfg); err != nil || part.Finished || len(part.Trials) == len(want.Trials) {
		t.Fatalf("interrupted after %d trials, finished: %v, error: %v", len(part.Trials), part.Finished, err)
	}
	got, err := search.Run(t.Context(), file, cfg)
	if err != nil || tune.Digest(got.Trials) != tune.Digest(want.Trials) {
		t.Errorf("resumed: %+v, %v\nwant %+v", got.Trials, err, want.Trials)
	}
}
