package cores

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/job"
)

func TestTheLossOfTwoRealThreadsGrowsWithTheCores(t *testing.T) {
	row := func(cores int, took time.Duration) Row {
		return Row{Cores: cores, Alone: 1000, Compute: Phase{OnCores: took}}
	}
	for twoThreads, want := range map[time.Duration]float64{400: 5, 500: 5, 600: 5 / 1.35} {
		r := Result{OneThread: 1000, TwoThreads: twoThreads, Rows: []Row{row(2, 500), row(8, 200)}}
		if got := r.Estimate(8); math.Abs(got-want) > 1e-9 {
			t.Errorf("two threads take %v: eight cores gain %g, want %g", twoThreads, got, want)
		}
	}
}

func TestTheLoopsOfAJobWithExchangesAreSeen(t *testing.T) {
	j, err := job.Parse("the job", []byte(`
data: {synthetic: {features: 512, classes: 2, samples: 512}}
model:
  - dense: {units: 512}
  - batch_normalization: {synchronized: true}
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: sgd
batch: {global: 128, microbatch: 64}
`))
	if err != nil {
		t.Fatal(err)
	}
	r, err := measure(t.Context(), j, Config{Cores: []int{4}, Units: 2, Rounds: 1}, time.Microsecond)
	if err != nil {
		t.Fatal(err)
	}
	if loops := r.Row(4).Compute.Loops; !slices.ContainsFunc(loops, func(l Loop) bool { return l.Parts > l.Count }) {
		t.Errorf("no loop has several parts: %+v", loops)
	}
}
