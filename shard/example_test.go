package shard_test

import (
	"fmt"

	"github.com/dlnode/dlnode/shard"
)

// A step has the same microbatches for any number of ranks. Only who computes them changes.
func Example() {
	plan := shard.Plan{N: 100, Global: 8, Micro: 2, Seed: 1}
	const step = 0
	for _, world := range []int{1, 2} {
		for rank, own := range shard.NewPace(world).Assign(plan.Microbatches(step), 0) {
			var samples [][]int
			for mb := own.Lo; mb < own.Hi; mb++ {
				samples = append(samples, plan.Samples(step, mb, nil))
			}
			fmt.Println("rank", rank, "of", world, samples)
		}
	}
	// Output:
	// rank 0 of 1 [[94 52] [1 27] [10 6] [13 48]]
	// rank 0 of 2 [[94 52] [1 27]]
	// rank 1 of 2 [[10 6] [13 48]]
}
