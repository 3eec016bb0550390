package program

import (
	"fmt"
	"slices"
)

// A Builder assembles a valid function, and infers the results of its operations. The zero value is ready for use.
//
// The first invalid operation is remembered and reported by Function. From then on, methods return placeholders.
//
// Inputs may be added at any time, so Function renumbers the values. Those that a Builder returns have a meaning only
// for that Builder.
type Builder struct {
	// Origin is given to the operations that are emitted without one.
	Origin string

	shapes  []Shape // of each value
	inputs  []Value
	ops     []Op
	results []Value // of all operations, in order
	err     error
}

// Input adds an input.
func (b *Builder) Input(s Shape) Value {
	v := b.define(s)
	b.inputs = append(b.inputs, v)
	return v
}

func (b *Builder) define(s Shape) Value {
	b.shapes = append(b.shapes, s)
	return Value(len(b.shapes) - 1)
}

func (b *Builder) fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Err returns the error of the first invalid operation, if there was one.
func (b *Builder) Err() error { return b.err }

// Shape returns the shape of a value.
func (b *Builder) Shape(v Value) Shape { return b.shapes[v] }

// Emit adds an operation and returns its results. Their shapes come from Infer, so op.Results needs only what Infer
// reads. The function shares the attributes and bodies of op, which must not be modified afterwards.
func (b *Builder) Emit(op Op) []Value {
	if op.Origin == "" {
		op.Origin = b.Origin
	}
	shapes, err := b.infer(&op)
	if err != nil {
		b.fail(fmt.Errorf("operation %d (%s): %w", len(b.ops), &op, err))
		shapes = b.placeholders(&op)
	}
	op.Args, op.Results = slices.Clone(op.Args), shapes
	b.ops = append(b.ops, op)
	results := make([]Value, len(shapes))
	for i, s := range shapes {
		results[i] = b.define(s)
	}
	b.results = append(b.results, results...)
	return results
}

func (b *Builder) infer(op *Op) ([]Shape, error) {
	args, err := b.lookUp("operand", op.Args)
	if err != nil {
		return nil, err
	}
	return Infer(op, args)
}

// lookUp returns the shapes of some values.
func (b *Builder) lookUp(what string, values []Value) ([]Shape, error) {
	for i, v := range values {
		if v < 0 || int(v) >= len(b.shapes) {
			return nil, fmt.Errorf("%s %d is value %d, which is not defined", what, i, v)
		}
	}
	return pick(b.shapes, values), nil
}

// placeholders returns at least as many shapes as a caller can expect from an operation that has turned out invalid.
func (b *Builder) placeholders(op *Op) []Shape {
	count := max(2, len(op.Args), len(op.Results))
	if len(op.Bodies) > 0 && op.Bodies[0] != nil {
		count = max(count, len(op.Bodies[0].Outputs))
	}
	return slices.Repeat([]Shape{Float32.Of()}, count)
}

// Function returns the function that has all inputs and operations so far, and the given outputs.
func (b *Builder) Function(outputs ...Value) (*Function, error) {
	if b.err != nil {
		return nil, b.err
	}
	if _, err := b.lookUp("output", outputs); err != nil {
		return nil, err
	}
	numbers := make([]Value, len(b.shapes))
	for number, v := range slices.Concat(b.inputs, b.results) {
		numbers[v] = Value(number)
	}
	f := &Function{Inputs: pick(b.shapes, b.inputs), Ops: slices.Clone(b.ops), Outputs: pick(numbers, outputs)}
	for i := range f.Ops {
		f.Ops[i].Args = pick(numbers, f.Ops[i].Args)
	}
	// Infer has seen one operation at a time, and so neither the inputs nor the limit on all operations.
	if err := f.Check(); err != nil {
		return nil, err
	}
	return f, nil
}

// Op is Emit for an operation with one result.
func (b *Builder) Op(op Op) Value { return b.Emit(op)[0] }

// Apply adds an operation that has no attributes and declares no result, such as Add or Select.
func (b *Builder) Apply(code Code, args ...Value) Value {
	return b.Op(Op{Code: code, Args: args})
}

// Constant adds a constant that shares the elements of t.
func (b *Builder) Constant(t Tensor) Value {
	return b.Op(Op{Code: Constant, Results: []Shape{t.Shape}, Data: t.Data})
}

// Scalar adds a scalar constant. x must be within the range of the type.
func (b *Builder) Scalar(t Type, x float64) Value {
	return b.Constant(TensorFrom(t.Of(), x))
}

// Full adds a tensor whose elements are all x, as the broadcast of a Scalar.
func (b *Builder) Full(s Shape, x float64) Value {
	scalar := b.Scalar(s.Type, x)
	if s.Rank() == 0 {
		return scalar
	}
	return b.Broadcast(scalar, s.Dims)
}

// Iota adds a tensor of the indices along an axis.
func (b *Builder) Iota(s Shape, axis int) Value {
	return b.Op(Op{Code: Iota, Results: []Shape{s}, Axis: axis})
}

// Convert converts x to a type.
func (b *Builder) Convert(x Value, to Type) Value {
	return b.Op(Op{Code: Convert, Args: []Value{x}, Results: []Shape{to.Of()}})
}

// Reshape gives x other dimensions.
func (b *Builder) Reshape(x Value, dims ...int) Value {
	results := []Shape{b.Shape(x).Type.Of(dims...)}
	return b.Op(Op{Code: Reshape, Args: []Value{x}, Results: results})
}

// Broadcast repeats x to the given dimensions. Its axes become the listed ones.
func (b *Builder) Broadcast(x Value, dims []int, axes ...int) Value {
	results := []Shape{b.Shape(x).Type.Of(dims...)}
	return b.Op(Op{Code: Broadcast, Args: []Value{x}, Results: results, Axes: axes})
}

// Transpose puts the axes of x in the listed order.
func (b *Builder) Transpose(x Value, axes ...int) Value {
	return b.Op(Op{Code: Transpose, Args: []Value{x}, Axes: axes})
}

// Slice selects the indices from start up to limit along one axis of x.
func (b *Builder) Slice(x Value, axis, start, limit int) Value {
	if axis < 0 || axis >= b.Shape(x).Rank() {
		b.fail(fmt.Errorf("operation %d (slice): %v has no axis %d", len(b.ops), b.Shape(x), axis))
		return x
	}
	var ranges []Range
	for _, dim := range b.Shape(x).Dims {
		ranges = append(ranges, Range{Limit: dim, Stride: 1})
	}
	ranges[axis] = Range{Start: start, Limit: limit, Stride: 1}
	return b.Op(Op{Code: Slice, Args: []Value{x}, Ranges: ranges})
}

// Concatenate joins tensors along an axis.
func (b *Builder) Concatenate(axis int, parts ...Value) Value {
	return b.Op(Op{Code: Concatenate, Args: parts, Axis: axis})
}

// Reduce combines the elements of x along the axes.
func (b *Builder) Reduce(combiner Code, x Value, axes ...int) Value {
	return b.Op(Op{Code: Reduce, Args: []Value{x}, Combiner: combiner, Axes: axes})
}
