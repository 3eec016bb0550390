package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// withCarriedState replaces the train steps by one whose gradient is the moving mean. That variable then becomes its
// own square times 0.5, plus the first sample.
func withCarriedState(file *program.File) {
	for i, step := range file.Steps[:2] {
		var b program.Builder
		var state []program.Value
		for _, shape := range step.Function.Inputs {
			state = append(state, b.Input(shape))
		}
		old, sample := state[movingMeanAt], b.Reshape(b.Slice(state[len(file.State)], 0, 0, 1), 5)
		gradient := b.Broadcast(old, file.State[kernelAt].Shape.Dims, 0)
		half := b.Apply(program.Multiply, b.Apply(program.Multiply, old, old), b.Full(b.Shape(old), 0.5))
		state[kernelAt], state[movingMeanAt] = gradient, b.Apply(program.Add, half, sample)
		f, err := b.Function(append(state[:len(file.State)], state[totalAt])...)
		if err != nil {
			panic(err)
		}
		step.Function, step.Logs, step.Pooled = f, []string{"loss"}, []program.Value{gradient}
		file.Steps[i] = step
	}
}

func TestEachPooledBatchSeesWhatTheEarlierOnesHaveLeft(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Pooled: 5, Epochs: 1, More: "shuffle: none", Edit: withCarriedState}
	x, _ := tr.Samples()
	var sum, carried float64
	for batch := range 4 {
		sum, carried = sum+carried, carried*carried/2+float64(x[40*batch])
	}
	fitted := must(Fit(t.Context(), must(openTraced(t, tr))(t), 1, nil))(t)
	expectClose(t, "the gradient and the state", []float32{fitted.Params[0], fitted.Params[15]}, []float64{sum, carried})

	want := history(t, programSolo(t, testjobs.Program{Traced: tr}, 1))
	onEachDevice(t, "carried state", tr, func(t *testing.T, r *Solo) {
		if got := history(t, r); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
