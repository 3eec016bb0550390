package step

import (
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
)

// A process that is alone sums large dense layers band by band: directly with one or two microbatches, and in integers with more.
// A recomputer works as a rank among others does.
func TestBandsDoNotChangeABit(t *testing.T) {
	for _, micro := range []int{8, 4, 2} {
		j, err := job.Parse("wide.yaml", fmt.Appendf(nil, `data: {synthetic: {samples: 20, test_samples: 4, features: 450, classes: 3}}
model: [dense: {units: 300, activation: relu}, dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 8, microbatch: %d}
epochs: 1
`, micro))
		if err != nil {
			t.Fatal(err)
		}
		data, _, err := OpenData(t.Context(), j, dataset.Env{})
		if err != nil {
			t.Fatal(err)
		}
		task, err := NewTask(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		whole, err := NewRecomputer(task, nil, 1)
		if err != nil {
			t.Fatal(err)
		}
		defer whole.Close()
		want, err := whole.fit(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Fit(t.Context(), task, 2, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got.State != want.State {
			t.Errorf("microbatches of %d: the state is %x, and %x without bands", micro, got.State, want.State)
		}
	}
}
