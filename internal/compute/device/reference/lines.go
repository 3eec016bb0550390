package reference

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// This file has the cases with long lines and with many index vectors.

// Lines sorts, searches and scans two copies of some lines, along the last axis and along another. They have many ties.
func Lines(typ program.Type, length int) Call {
	var b program.Builder
	x := b.Input(typ.Of(2, length))
	var outputs []program.Value
	emit := func(op program.Op, args ...program.Value) {
		op.Args = args
		outputs = append(outputs, b.Emit(op)...)
	}
	isPositive := b.Apply(program.Greater, x, b.Full(b.Shape(x), 0))
	emit(program.Op{Code: program.Sort, Axis: 1, Keys: 2, Descending: true}, isPositive, x)
	emit(program.Op{Code: program.Sort, Keys: 1}, b.Transpose(x, 1, 0), b.Iota(program.Int32.Of(length, 2), 0))
	for _, k := range []int{1, length / 3} {
		emit(program.Op{Code: program.TopK, Descending: k > 1, Results: []program.Shape{typ.Of(2, k)}}, x)
	}
	numbers := b.Apply(program.Select, b.Apply(program.Equal, x, x), x, b.Full(b.Shape(x), 0)) // without NaN
	for _, v := range []program.Value{x, numbers} {
		emit(program.Op{Code: program.ArgMax, Axis: 1, Results: []program.Shape{program.Int64.Of()}}, v)
		emit(program.Op{Code: program.ArgMin, Results: []program.Shape{program.Int32.Of()}}, b.Transpose(v, 1, 0))
		emit(program.Op{Code: program.Cumulative, Axis: 1, Combiner: program.Add}, v)
		emit(program.Op{Code: program.Cumulative, Axis: 1, Combiner: program.Maximum, Backward: true}, v)
	}
	c := built(fmt.Sprint("the lines of ", b.Shape(x)), &b, outputs...)
	c.Inputs[0] = []program.Tensor{mixture(b.Shape(x), 1), mixture(b.Shape(x), 2)}
	return c
}

// Embedding is the gradient of a table for some copies of tokens. Each token updates so many rows, so the updates
// overlap if that exceeds 1. Half of the tokens are padding, and a few are out of range.
func Embedding(copies, tokens, rows, width, updated int) Call {
	var b program.Builder
	indices, updates := b.Input(program.Int32.Of(tokens, 1)), b.Input(program.Float32.Of(tokens, updated, width))
	gradient := b.Op(program.Op{
		Code: program.Scatter, Combiner: program.Add,
		Args:     []program.Value{b.Full(program.Float32.Of(rows, width), 0), indices, updates},
		Indexing: &program.Indexing{WindowAxes: []int{1, 2}, Indexed: []int{0}},
	})
	c := built(fmt.Sprintf("the scatter of %v into %v", b.Shape(updates), b.Shape(gradient)), &b, gradient)
	for number := range copies {
		t, stream := program.NewTensor(b.Shape(indices)), rng.New(uint64(number), rng.Data, 0, 0, 0)
		for i := range tokens {
			if bits := stream.Uint32(uint64(i)); bits%2 == 1 {
				program.Elements[int32](t)[i] = int32(bits/2%uint32(rows+2)) - 1
			}
		}
		c.Inputs[0] = append(c.Inputs[0], t)
	}
	return c
}
