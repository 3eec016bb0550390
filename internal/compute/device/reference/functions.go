package reference

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// This file has the cases that random functions seldom reach.

// Uniform returns a tensor of float32 between -1 and 1.
func Uniform(s program.Shape, seed uint64) program.Tensor {
	t, stream := program.NewTensor(s), rng.New(seed, rng.Data, 0, 0, 0)
	for i, elements := 0, program.Elements[float32](t); i < len(elements); i++ {
		elements[i] = float32(2*rng.Unit32(stream.Uint32(uint64(i)))) - 1
	}
	return t
}

// built returns the call of a function. Its inputs of float32 are uniform.
func built(name string, b *program.Builder, outputs ...program.Value) Call {
	f, err := b.Function(outputs...)
	if err != nil {
		panic("reference: " + err.Error())
	}
	c := Call{Name: name, Function: f, Inputs: make([][]program.Tensor, len(f.Inputs))}
	for i, shape := range f.Inputs {
		if shape.Type == program.Float32 {
			c.Inputs[i] = []program.Tensor{Uniform(shape, uint64(i))}
		}
	}
	return c
}

// Stacked returns the call with some uniform copies of its first input.
func (c Call) Stacked(copies int) Call {
	c.Inputs = slices.Clone(c.Inputs)
	for i := 1; i < copies; i++ {
		c.Inputs[0] = append(slices.Clip(c.Inputs[0]), Uniform(c.Function.Inputs[0], uint64(len(c.Inputs)+i)))
	}
	return c
}

// Products has matrix products of a size in two layouts, and a small one that underflows to -0.
func Products(rows, columns, terms int) Case {
	var b program.Builder
	var outputs []program.Value
	dot := func(x, y program.Value, left, right int) {
		axes := &program.DotAxes{LeftSum: []int{left}, RightSum: []int{right}}
		outputs = append(outputs, b.Op(program.Op{Code: program.Dot, Args: []program.Value{x, y}, Dot: axes}))
	}
	dot(b.Input(program.Float32.Of(rows, terms)), b.Input(program.Float32.Of(columns, terms)), 1, 1)
	dot(b.Input(program.Float32.Of(terms, rows)), b.Input(program.Float32.Of(terms, columns)), 0, 0)
	tiny := func(dims ...int) program.Value {
		shape := program.Float32.Of(dims...)
		return b.Apply(program.Multiply, b.Input(shape), b.Full(shape, 1e-30))
	}
	dot(tiny(3, terms+1), tiny(terms+1, 5), 1, 0)
	return built(fmt.Sprintf("products of %d×%d with %d terms", rows, columns, terms), &b, outputs...).Case()
}

// Winograd has a layer with 16 channels and 32 filters of depth×3×3, and the gradient of its filters.
func Winograd(samples, side, depth int) Call {
	var b program.Builder
	x := b.Input(program.Float32.Of(samples, depth, side, side, 16))
	w := b.Input(program.Float32.Of(depth, 3, 3, 16, 32))
	convolve := func(kernel program.Value, sizes []int, axes program.ConvAxes) program.Value {
		axes.FeatureGroups, axes.BatchGroups = 1, 1
		op := program.Op{Code: program.Convolution, Args: []program.Value{x, kernel}, Convolution: &axes}
		for i, padding := range []int{depth / 2, 1, 1} {
			op.Window = append(op.Window, program.Window{
				Size: sizes[i], Stride: 1, Low: padding, High: padding, Dilation: 1, InputDilation: 1,
			})
		}
		return b.Op(op)
	}
	image, turned, filters := []int{0, 4, 1, 2, 3}, []int{4, 0, 1, 2, 3}, []int{3, 4, 0, 1, 2}
	y := convolve(w, []int{depth, 3, 3}, program.ConvAxes{Input: image, Kernel: []int{4, 3, 0, 1, 2}, Output: image})
	dw := convolve(y, []int{depth, side, side}, program.ConvAxes{Input: turned, Kernel: turned, Output: filters})
	return built(fmt.Sprint("Winograd's algorithm on ", b.Shape(x)), &b, y, dw)
}

// LongSums has reductions of several blocks, which share their kernels with each other and with a stored operand.
func LongSums(terms int) Case {
	var b program.Builder
	var outputs []program.Value
	for axis, dims := range [][]int{{terms, 8}, {3, terms}} {
		x := b.Input(program.Float32.Of(dims...))
		square := b.Apply(program.Multiply, x, x)
		outputs = slices.Concat(outputs, []program.Value{
			square, b.Reduce(program.Add, x, axis), b.Reduce(program.Add, square, axis),
			b.Reduce(program.Maximum, x, axis),
		})
	}
	return built("long sums", &b, outputs...).Case()
}
