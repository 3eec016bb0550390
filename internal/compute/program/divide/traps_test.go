package divide

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// traps resemble code that can be divided, and would give a wrong result if they were divided in the same way.
var traps = map[string]func(n *network) value{
	"a slice across two batches": func(n *network) value {
		return n.Slice(n.Concatenate(0, n.x, n.dense(n.x)), 0, 1, samples+1)
	},
	"a maximum over the batch in one branch": func(n *network) value {
		peak := func(n *network) value { return n.Reduce(program.Maximum, n.x, 0) }
		negative := func(n *network) value { return n.Full(program.Float32.Of(width), -1) }
		return n.either(n.Scalar(program.Float32, 1), negative, peak)
	},
	"an accumulator that the loop reads": func(n *network) value {
		return n.loop(func(n *network, state []value) []value {
			return []value{n.Apply(program.Add, state[0], n.gradient(n.dot(n.x, 1, state[0], 0)))}
		}, n.w)[0]
	},
	"a loop until all samples are done": func(n *network) value {
		condition, _ := n.inner()
		isLow := condition.Apply(program.Less, condition.x, condition.zeros(samples, width))
		body, _ := n.inner()
		raised := body.Apply(program.Add, body.x, body.Full(body.Shape(body.x), 0.01))
		loop := program.Op{Code: program.While, Args: []value{n.w, n.key, n.x}, Bound: 200}
		loop.Bodies = []*program.Function{
			must(condition.Function(condition.Reduce(program.Or, isLow, 0, 1))),
			must(body.Function(body.w, body.key, raised)),
		}
		return n.Emit(loop)[2]
	},
}

func TestCoupledSamplesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	const seed = 1
	for name, build := range traps {
		n := newNetwork()
		f := must(n.Function(build(n)))
		plan, err := newest(f, 2, Sizes(samples, 4))
		if err == nil {
			err = compare(plan, f, uniformInputs(seed, f), 1e-5)
		}
		if err != nil {
			t.Errorf("%s, seed %d: %v", name, seed, err)
		}
	}
}
