package tuner

import (
	"testing"

	"github.com/dlnode/dlnode/tune"
)

func TestASplitThatOneTrialHasStoppedOnIsUsed(t *testing.T) {
	t.Parallel()
	s, err := tune.Parse("search.yaml", []byte(`
data: {synthetic: {samples: 40, features: 2, classes: 2}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
validation: {split: 0.2}
early_stopping: {choice: [null, {patience: 1}]}
epochs: 2
tune: {method: grid, objective: loss, trials: 2}
`))
	check(t, err)
	plain := tune.Result{Values: tune.Values{"early_stopping": 0}}
	stopping := tune.Result{Values: tune.Values{"early_stopping": 1}}
	for _, c := range []struct {
		split string
		first tune.Result
		want  bool
	}{
		{"validation", plain, true},
		{"validation", stopping, false},
		{"test", stopping, true},
		{"", plain, false},
	} {
		if got := IsUnused(s, c.split, plain, c.first); got != c.want {
			t.Errorf("%q with the first trial %v: got %t", c.split, c.first.Values, got)
		}
	}
}
