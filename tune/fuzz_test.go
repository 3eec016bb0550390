package tune

import (
	"strings"
	"testing"
	"time"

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
	// Parse builds dozens of jobs from any file, however short it is.
	fuzz.Budget{Bytes: 1 << 30, Time: 4 * time.Second}.Run(f, func(t *testing.T, file []byte) {
		if s, err := Parse("search.yaml", file); (s == nil) == (err == nil) {
			t.Errorf("got %v and %v", s, err)
		}
	})
}

func TestManyChoicesInALargeJobAreRejected(t *testing.T) {
	t.Parallel()
	layers := strings.Repeat("  - activation: relu\n", 1000)
	choices := strings.Repeat("1,", 1000)
	text := "data: mnist\nmodel:\n" + layers + "  - dense: {units: {choice: [" + choices + "2]}}\nloss: mse\n"
	_, err := Parse("search.yaml", []byte(text))
	if err == nil || !strings.Contains(err.Error(), "1001 bounds and choices") {
		t.Errorf("got %v", err)
	}
}
