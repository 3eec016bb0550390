package divide

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// planOfHeads returns the plan of a step with three weights. Only one has a gradient other than 0, which is the first
// that the step computes.
func planOfHeads(trained int, rate float64) *Plan {
	n := new(network)
	state := slices.Repeat([]program.Variable{{Shape: program.Float32.Of(width), Role: program.Trainable}}, 3)
	var weights, gradients []value
	for _, v := range state {
		weights = append(weights, n.Input(v.Shape))
	}
	n.x = n.Input(program.Float32.Of(samples, width))
	for k := range weights {
		gradient := n.Full(state[0].Shape, 0)
		if k == 0 {
			gradient = n.mean(n.x)
		}
		i, change := (trained+k)%len(weights), n.Apply(program.Multiply, gradient, n.Full(state[0].Shape, rate))
		gradients, weights[i] = append(gradients, gradient), n.Apply(program.Subtract, weights[i], change)
	}
	pooling := Pooling{State: state, Summed: gradients, Batches: 2}
	return must(NewPooled(must(n.Function(weights...)), pooling, numerics.Newest))
}

func TestPooledGradientsHaveThePlacesOfTheirWeights(t *testing.T) {
	t.Parallel()
	for trained := range 3 {
		plan := planOfHeads(trained, 0.5)
		stage := plan.Stages[0]
		isOfBatch := func(sum Transfer) bool {
			call := stage.Compute[0]
			output := call.Function.Outputs[slices.Index(call.Results, Slot{true, sum.Part})]
			return graphOf(call.Function).inputsOf([]value{output}, nil)[0]
		}
		if sums := stage.Exchange.Sums; len(sums) != 3 || slices.IndexFunc(sums, isOfBatch) != trained {
			t.Errorf("the gradient of weight %d is sum %d of %d", trained, slices.IndexFunc(sums, isOfBatch), len(sums))
		}
		if plan.Change != planOfHeads(0, 0.5).Change {
			t.Errorf("a step that trains weight %d has another digest than one that trains weight 0", trained)
		}
	}
	if planOfHeads(0, 0.5).Change == planOfHeads(0, 0.25).Change {
		t.Error("steps with different rates have the same digest")
	}
}
