package tune

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func FuzzParse(f *testing.F) {
	f.Add([]byte(`data: mnist
model:
  - flatten
  - {repeat: {min: 1, max: 3}, layers: [dense: {units: {choice: [8, 16]}}]}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {min: 0.001, max: 0.1}}}
epochs: 2
validation: {split: 0.1}
tune: {trials: 4}
`))
	fuzz.Run(f, func(t *testing.T, file []byte) {
		if s, err := Parse("search.yaml", file); (s == nil) == (err == nil) {
			t.Errorf("got %v and %v", s, err)
		}
	})
}
