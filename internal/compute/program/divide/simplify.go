package divide

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// simplify returns a function with the same inputs and the same bits in its outputs, in a form that the other passes
// rely on:
//
//   - No operation is unused, or equal to an earlier one.
//   - What repeats along an axis is a Broadcast: also a uniform constant, an Iota, and arithmetic on broadcasts. Its
//     operand has no axis of size 1, and is no Broadcast.
//   - No Reshape follows another, and no operation merely copies its operand.
//   - Empty values are constants, and so are scalars that follow from constants by simple operations.
//   - A Gather or Scatter has batch axes where it can.
//   - A value that passes through a loop unchanged is taken from before the loop.
func simplify(f *program.Function) *program.Function {
	budget := foldingBudget
	return simplifyWithin(f, &budget)
}

// simplifyWithin is simplify with a budget for folding, which it reduces.
func simplifyWithin(f *program.Function, budget *int) *program.Function {
	s := simplifier{newGraph(f.Inputs, len(f.Ops)), map[string]value{}, map[value]program.Tensor{}, budget}
	numbers := sequence(value(0), len(f.Inputs)) // in the result, of each value of f
	for i, v := range numbers {
		numbers[i] = s.unlessEmpty(v)
	}
	for _, op := range f.Ops {
		s.origin = op.Origin
		op.Args = pick(numbers, op.Args)
		for _, v := range s.addAny(op) {
			numbers = append(numbers, s.unlessEmpty(v))
		}
	}
	return prune(s.graph, sequence(0, len(f.Inputs)), pick(numbers, f.Outputs))
}

type simplifier struct {
	*graph
	known  map[string]value         // the first result of each operation so far, by its key and its operands
	folded map[value]program.Tensor // the small values that depend on no input
	budget *int                     // the bytes that folding may still read and write
}

// unlessEmpty returns v, or a constant in its place if it has no elements.
func (s *simplifier) unlessEmpty(v value) value {
	if s.shapes[v].Len() > 0 {
		return v
	}
	return s.once(constant(program.Tensor{Shape: s.shapes[v]}))
}

// once emits an operation unless an equal one exists, and returns its first result.
func (s *simplifier) once(op program.Op) value {
	key := fmt.Append(op.Key(), op.Args)
	if first, ok := s.known[string(key)]; ok {
		return first
	}
	result, isFolded := s.fold(&op)
	if isFolded && result.Rank() == 0 && op.Code != program.Constant {
		return s.once(constant(result))
	}
	first := s.emit(op)
	s.known[string(key)] = first
	if isFolded {
		s.folded[first] = result
	}
	return first
}

// addAny adds an operation of any kind, and returns its results.
func (s *simplifier) addAny(op program.Op) []value {
	switch {
	case len(op.Bodies) > 0:
		return s.addWithBodies(op)
	case len(op.Results) == 1 && op.Results[0].Len() > 0:
		return []value{s.add(op)}
	}
	return sequence(s.once(op), len(op.Results))
}

func (s *simplifier) addWithBodies(op program.Op) []value {
	op.Bodies = slices.Clone(op.Bodies)
	for i, body := range op.Bodies {
		op.Bodies[i] = simplifyWithin(body, s.budget)
	}
	results := sequence(s.emit(op), len(op.Results))
	if op.Code == program.While {
		for i, output := range op.Bodies[1].Outputs {
			if output == value(i) {
				results[i] = op.Args[i]
			}
		}
	}
	return results
}

// add adds an operation with one result, which is not empty.
func (s *simplifier) add(op program.Op) value {
	result := op.Results[0]
	switch op.Code {
	case program.Reshape:
		return s.addReshape(op.Args[0], result.Dims)
	case program.Broadcast:
		return s.addBroadcast(op.Args[0], result.Dims, op.Axes)
	case program.Constant:
		if size := result.Type.Size(); bytes.Equal(op.Data[size:], op.Data[:len(op.Data)-size]) {
			element := program.Tensor{Shape: result.Type.Of(), Data: op.Data[:size]}
			return s.addBroadcast(s.once(constant(element)), result.Dims, nil)
		}
	case program.Iota:
		indices := program.Op{Code: program.Iota, Results: []shape{result.Type.Of(result.Dims[op.Axis])}}
		return s.addBroadcast(s.once(indices), result.Dims, []int{op.Axis})
	case program.Gather, program.Scatter:
		op = s.withBatchAxes(op)
	case program.Concatenate:
		op.Args = slices.DeleteFunc(op.Args, func(v value) bool { return s.shapes[v].Len() == 0 })
	}
	if s.isCopy(op) {
		return op.Args[0]
	}
	if op.Code.IsElementwise() {
		return s.addElementwise(op)
	}
	return s.once(op)
}

// isCopy reports whether the result of an operation is its first operand.
func (s *simplifier) isCopy(op program.Op) bool {
	switch op.Code {
	case program.Convert, program.Slice, program.DynamicSlice, program.Concatenate:
		return s.shapes[op.Args[0]].Equal(op.Results[0])
	case program.Transpose:
		return slices.IsSorted(op.Axes)
	}
	return false
}

func (s *simplifier) addReshape(x value, dims []int) value {
	if inner := s.producer(x, program.Reshape); inner != nil {
		x = inner.Args[0]
	}
	from := s.shapes[x].Dims
	if slices.Equal(from, dims) {
		return x
	}
	before, after := longAxes(from), longAxes(dims)
	if inner := s.producer(x, program.Broadcast); inner != nil && slices.Equal(pick(from, before), pick(dims, after)) {
		return s.once(s.broadcast(inner.Args[0], dims, pick(after, positions(inner.Axes, before))...))
	}
	return s.once(s.reshape(x, dims...))
}

// longAxes returns the axes whose size is not 1.
func longAxes(dims []int) []int {
	return slices.DeleteFunc(sequence(0, len(dims)), func(axis int) bool { return dims[axis] == 1 })
}

func (s *simplifier) addBroadcast(x value, dims, axes []int) value {
	axes = pick(axes, longAxes(s.shapes[x].Dims))
	x = s.addReshape(x, pick(dims, axes))
	if inner := s.producer(x, program.Broadcast); inner != nil {
		x, axes = inner.Args[0], pick(axes, inner.Axes)
	}
	if s.shapes[x].Len() == product(dims) {
		return s.addReshape(x, dims)
	}
	return s.once(s.broadcast(x, dims, axes...))
}

// addElementwise computes before it broadcasts, if all operands repeat along a common axis.
func (s *simplifier) addElementwise(op program.Op) value {
	result := op.Results[0]
	var axes []int // along which some operand varies
	for _, arg := range op.Args {
		inner := s.producer(arg, program.Broadcast)
		if inner == nil {
			return s.once(op)
		}
		axes = append(axes, inner.Axes...)
	}
	slices.Sort(axes)
	axes = slices.Compact(axes)
	dims := pick(result.Dims, axes)
	if product(dims) == result.Len() {
		return s.once(op)
	}
	small := program.Op{Code: op.Code, Results: []shape{result.Type.Of(dims...)}}
	for _, arg := range op.Args {
		inner := s.producer(arg, program.Broadcast)
		small.Args = append(small.Args, s.addBroadcast(inner.Args[0], dims, positions(inner.Axes, axes)))
	}
	return s.addBroadcast(s.once(small), result.Dims, axes)
}
