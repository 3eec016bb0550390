package divide

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A pooledCase is a step of a network with a third variable, which one of the rules in pool_rules.go combines.
type pooledCase struct {
	role program.Role
	next func(n *network, old, trained value) value // all have the shape [width]
}

var pooledCases = map[string]pooledCase{
	"a metric that is a sum": {program.Metric, func(n *network, old, _ value) value {
		return n.Apply(program.Add, old, n.mean(n.x))
	}},
	"a running maximum": {program.Metric, func(n *network, old, _ value) value {
		return n.Apply(program.Maximum, old, n.mean(n.x))
	}},
	"a moving mean": {program.Weight, func(n *network, old, _ value) value {
		return n.halfway(old, n.mean(n.x))
	}},
	"a value of the batch": {program.Weight, func(n *network, _, _ value) value {
		return n.Apply(program.Abs, n.mean(n.x))
	}},
	"a teacher": {program.Weight, func(n *network, old, trained value) value {
		return n.halfway(old, trained)
	}},
	"a result of the optimizer": {program.Optimizer, func(n *network, old, trained value) value {
		return n.halfway(old, trained)
	}},
}

func (n *network) halfway(x, y value) value {
	return n.Apply(program.Multiply, n.Apply(program.Add, x, y), n.Full(n.Shape(x), 0.5))
}

// plan returns the plan of a step with noise, a normalization, two gradients and a log.
func (c pooledCase) plan(batches, version int) *Plan {
	state := []program.Variable{
		{Shape: program.Float32.Of(width, width), Role: program.Trainable},
		{Shape: program.Uint64.Of(3), Role: program.Seed},
		{Shape: program.Float32.Of(width), Role: c.role},
	}
	for i := range state {
		state[i].Name = fmt.Sprint("variable ", i)
	}
	n := new(network)
	n.w, n.key = n.Input(state[0].Shape), n.Input(state[1].Shape)
	old := n.Input(state[2].Shape)
	n.x = n.Input(program.Float32.Of(samples, width))

	x := n.normalized(n.Apply(program.Add, n.x, n.noise(samples, width)))
	var gradients []value
	for range 2 {
		gradient := n.gradient(x)
		gradients, n.w = append(gradients, gradient), n.Apply(program.Subtract, n.w, gradient)
	}
	key := n.Apply(program.Add, n.key, n.Full(state[1].Shape, 1))
	next := c.next(n, old, n.Reduce(program.Add, n.w, 0))
	f := must(n.Function(n.w, key, next, n.Reduce(program.Add, x, 0, 1)))
	return must(NewPooled(f, Pooling{State: state, Summed: gradients, Batches: batches}, version))
}
