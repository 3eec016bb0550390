package devicetest

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

var (
	floats   = []program.Type{program.Float32}
	products = []program.Code{program.Dot, program.Convolution, program.Add, program.Transpose}
	sums     = []program.Code{
		program.Reduce, program.Reduce, program.Multiply, program.Subtract, program.Broadcast, program.Transpose,
		program.Reshape, program.Cumulative, program.Random, program.Concatenate,
	}
)

var configs = []programtest.Config{
	{},
	{Ops: 30},
	{MaxDim: 8, Tame: true},
	{Ops: 20, MaxDim: 12, Types: floats},
	{Ops: 3, MaxDim: 40, MaxLen: programtest.WideLen, Codes: products, Types: floats},
	{Ops: 8, MaxDim: 200, MaxLen: 20000, Codes: sums, Types: floats, Tame: true},
	{Ops: 1, MaxDim: 6, MaxLen: programtest.WideLen, Codes: products[1:2], Types: floats, Tame: true},
}

// Random returns the call of a seed. The seeds take turns in the kinds of functions. About a quarter of the calls have
// three copies, with half of the inputs in common, and some others write outputs over their inputs.
func Random(seed uint64) reference.Call {
	const copies = 3
	config := configs[seed%uint64(len(configs))]
	c := reference.Call{Name: fmt.Sprint("the function of seed ", seed), Function: programtest.Function(seed, config)}
	for _, t := range programtest.Inputs(seed, c.Function, config) {
		c.Inputs = append(c.Inputs, []program.Tensor{t})
	}
	switch {
	case seed%11 < 3:
		for number := uint64(1); number < copies; number++ {
			for i, t := range programtest.Inputs(seed+number<<32, c.Function, config) {
				if (seed>>(i%4)+uint64(i/4))%2 == 1 {
					c.Inputs[i] = append(c.Inputs[i], t)
				}
			}
		}
	case seed%5 < 2:
		c.Replaces = map[int]int{}
		free := slices.Clone(c.Function.Inputs)
		for output, shape := range c.Function.OutputShapes() {
			if input := slices.IndexFunc(free, shape.Equal); input >= 0 {
				c.Replaces[output], free[input] = input, program.Shape{}
			}
		}
	}
	return c
}
