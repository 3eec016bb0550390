package optim_test

import (
	"fmt"

	"github.com/dlnode/dlnode/optim"
)

// Adam finds the minimum of (x-3)². The caller owns the parameters and the optimizer state.
func Example() {
	params := []float32{0}
	adam := optim.New(optim.NewAdam(0.1), len(params), 0)
	var state [][]float32
	for range adam.Slots() {
		state = append(state, make([]float32, len(params)))
	}
	const steps = 300
	for step := range uint64(steps) {
		gradient := []float32{2 * (params[0] - 3)}
		adam.Step(params, gradient, state, step, steps)
	}
	fmt.Printf("%.2f\n", params[0])
	// Output: 3.00
}
