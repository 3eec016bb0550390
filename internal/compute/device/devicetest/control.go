package devicetest

import (
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// This file has the cases with loops and branches, and with outputs that replace inputs.

const side = 8

var (
	integer = program.Int32.Of()
	matrix  = program.Float32.Of(side, side)
)

// function returns the function of an integer and two matrices.
func function(outputs func(b *program.Builder, n, x, y program.Value) []program.Value) *program.Function {
	var b program.Builder
	f, err := b.Function(outputs(&b, b.Input(integer), b.Input(matrix), b.Input(matrix))...)
	if err != nil {
		panic("devicetest: " + err.Error())
	}
	return f
}

// call returns a call with a copy of the first matrix for each of some integers. All share the second matrix.
func call(name string, f *program.Function, integers ...int32) reference.Call {
	c := reference.Call{Name: name, Function: f, Inputs: [][]program.Tensor{nil, nil, {reference.Uniform(matrix, 0)}}}
	for i, n := range integers {
		c.Inputs[0] = append(c.Inputs[0], program.TensorOf(integer, n))
		c.Inputs[1] = append(c.Inputs[1], reference.Uniform(matrix, uint64(i+1)))
	}
	return c
}

// countDown is a loop of n iterations. Each takes one of two branches, and changes both matrices.
func countDown(b *program.Builder, n, x, y program.Value) []program.Value {
	holds := function(func(b *program.Builder, n, _, _ program.Value) []program.Value {
		return []program.Value{b.Apply(program.Greater, n, b.Scalar(program.Int32, 0))}
	})
	swap := function(func(b *program.Builder, _, x, y program.Value) []program.Value {
		return []program.Value{b.Transpose(y, 1, 0), x}
	})
	add := function(func(b *program.Builder, _, x, y program.Value) []program.Value {
		return []program.Value{b.Apply(program.Add, x, y), y}
	})
	next := function(func(b *program.Builder, n, x, y program.Value) []program.Value {
		one := b.Scalar(program.Int32, 1)
		branch := program.Op{Code: program.Conditional, Bodies: []*program.Function{swap, add}}
		branch.Args = []program.Value{b.Apply(program.And, n, one), n, x, y}
		return append([]program.Value{b.Apply(program.Subtract, n, one)}, b.Emit(branch)...)
	})
	loop := program.Op{Code: program.While, Bound: 10, Bodies: []*program.Function{holds, next}}
	loop.Args = []program.Value{n, x, y}
	return b.Emit(loop)
}

func controls() []reference.Case {
	// The first output is ready before the loop, which still needs the input that it replaces.
	around := call("stores in place around a loop", function(
		func(b *program.Builder, n, x, y program.Value) []program.Value {
			early := b.Apply(program.Multiply, x, y)
			last := countDown(b, n, x, y)
			return []program.Value{early, b.Apply(program.Add, last[1], x), last[2], y}
		}), 5)
	around.Replaces = map[int]int{0: 1, 1: 2}

	identity := function(func(_ *program.Builder, n, x, y program.Value) []program.Value {
		return []program.Value{n, x, y, x}
	})
	swapped := call("inputs that change places", identity, 1)
	swapped.Replaces = map[int]int{0: 0, 1: 2, 2: 1}

	// Only the integer has copies, so the state becomes different in each.
	shared := call("a loop whose copies begin with one state", function(countDown), 2, 5)
	shared.Inputs[1] = shared.Inputs[1][:1]

	// Only a matrix has copies, so all take the same way.
	together := call("a loop whose copies take one way", function(countDown), 5, 5)
	together.Inputs[0] = together.Inputs[0][:1]

	return []reference.Case{
		around.Case(), swapped.Case(), shared.Case(), together.Case(),
		call("outputs that are inputs", identity, 1, 2, 3).Case(),
		call("a loop whose copies take different ways", function(countDown), 3, 0, 6).Case(),
	}
}
