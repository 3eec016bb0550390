package fast

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

func TestTheLoopsOfAnOptimizerAreOneJob(t *testing.T) {
	t.Parallel()
	lengths := []int{20000, 3, 7000, 100, 9000}
	plan := checkFast(t, build(t, func(b *program.Builder) (weights []program.Value) {
		for _, n := range lengths {
			weights = append(weights, b.Apply(program.Subtract, floats(b, n), floats(b, n)))
		}
		return weights
	}))
	if bundles := tasksOfType[*bundle](plan.steps); len(bundles) != 1 || len(bundles[0].members) != len(lengths) {
		t.Errorf("got the steps %v, want one bundle of %d loops", plan.steps, len(lengths))
	}
}

func TestALoopIsNotBundledWithOneThatItReads(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		x := b.Apply(program.Exp, floats(b, 150, 100))
		return list(x, b.Apply(program.Subtract, b.Transpose(x, 1, 0), floats(b, 100, 150)))
	}))
	if len(tasksOfType[*loop](plan.steps)) != 2 || len(tasksOfType[*bundle](plan.steps)) > 0 {
		t.Errorf("got the steps %v, want two separate loops", plan.steps)
	}
}
