package divide

import (
	"bytes"
	"compress/gzip"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// readTraced reads a program that bench/traced/write_programs.py has traced from Keras.
func readTraced(name string) *program.File {
	compressed := must(os.ReadFile(filepath.Join("testdata", name+".json.gz")))
	return must(program.Read(must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(compressed)))))))
}

// plausibleInputs returns a state and a batch for a step. The optimizer's moments are small enough to show the
// gradient, and large enough not to amplify its rounding.
func plausibleInputs(seed uint64, file *program.File, step *program.Step) []program.Tensor {
	random := rand.New(rand.NewPCG(seed, 0))
	var inputs []program.Tensor
	for i, s := range step.Function.Inputs {
		least, most := 0.0, 1.0
		switch {
		case !s.Type.IsFloat():
			most = 3
		case i >= len(file.State):
		case file.State[i].Role == program.Trainable:
			least, most = -0.4, 0.4
		case file.State[i].Role == program.Optimizer:
			least, most = 1e-3, 2e-3
		}
		inputs = append(inputs, drawTensor(s, func() float64 { return least + (most-least)*random.Float64() }))
	}
	return inputs
}

func TestTracedStepsAreDividedWithFewRounds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		kind   program.Kind
		rounds int // before the last
	}{
		{"cnn-jax", program.Train, 2}, // with one batch normalization
		{"cnn-jax", program.Test, 0},
		{"gan-tensorflow", program.Train, 1},
		{"embedding_lstm-tensorflow", program.Train, 0},
		{"embedding_lstm-tensorflow", program.Test, 0},
	} {
		t.Run(c.name+"/"+string(c.kind), func(t *testing.T) {
			t.Parallel()
			const seed, samples = 1, 32
			file := readTraced(c.name)
			step := file.Step(c.kind, samples)
			for _, size := range []int{4, 31} {
				plan := must(newest(step.Function, len(file.State), Sizes(samples, size)))
				if r := plan.Report; len(r.Rounds)-1 != c.rounds || r.ProductShare() != 1 || r.Obstacle != nil {
					t.Errorf("microbatches of %d: %+v, want %d rounds and no whole product", size, r, c.rounds)
				}
				if err := compare(plan, step.Function, plausibleInputs(seed, file, step), 1e-4); err != nil {
					t.Errorf("seed %d, microbatches of %d: %v", seed, size, err)
				}
			}
		})
	}
}
