// Package plain executes tensor programs with simple loops on one thread. It defines the bits of every operation: any
// other executor must give the same ones, and may call this package for the operations that it has no better way for.
//
// Functions that IEEE 754 does not define, such as Exp, are those of package fmath. The order of a sum depends only on
// shapes and attributes, and is the one that the vector kernels keep with any number of threads. The comments of dot,
// convolution, sum, reduceWindow and cumulative state these orders. A chain adds its terms one after the other; in a
// product, each of its steps is a fused multiply-add in float32, and two operations in float64. scatter adds the
// slices to the operand in the order of their indices.
//
// Every entry point requires a function or operation that has passed the check of package program.
package plain

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
)

var (
	// ErrStopped reports that a run has ended because its stop function returned true.
	ErrStopped = errors.New("the program was stopped")
	// ErrBound reports a While whose condition still holds after the iterations that its Bound allows.
	ErrBound = errors.New("the loop exceeds its bound")
)

// Run computes the outputs of a valid function. They share no memory with the inputs or each other, and their NaNs are
// canonical. PeakBytes tells in advance how much memory Run needs.
//
// Run calls stop, unless that is nil, at the start and then about once for every 65,536 elements that it handles, also
// within an operation. Only Winograd's algorithm finishes its image first. Run fails with ErrStopped, with an error
// that wraps ErrBound, or because the inputs do not fit the function.
func Run(f *program.Function, inputs []program.Tensor, stop func() bool) ([]program.Tensor, error) {
	if err := f.CheckInputs(inputs); err != nil {
		return nil, err
	}
	outputs, err := call(&meter{stop: stop}, f, inputs)
	if err != nil {
		return nil, err
	}
	for i, output := range outputs {
		outputs[i] = output.Clone()
		outputs[i].CanonicalizeNaNs()
	}
	return outputs, nil
}

// Apply computes one valid operation, and fails like Run. It ignores op.Args. The results may hold anything before the
// call, and any NaN after it. They must not overlap each other or the operands.
//
// scratch has at least ScratchBytes bytes, aligned to 8. Apply allocates nothing, except for While, Conditional and
// the convolutions that Layer.Winograd describes.
func Apply(op *program.Op, args, results []program.Tensor, scratch []byte, stop func() bool) error {
	if len(op.Bodies) == 0 {
		m := meter{stop: stop}
		compute(&m, op, args, results, scratch)
		return m.err()
	}
	outputs, err := evaluate(&meter{stop: stop}, op, args)
	for i, output := range outputs {
		copy(results[i].Data, output.Data)
	}
	return err
}

// call runs a function. No tensor is modified after its definition, so the outputs may share memory with anything.
func call(m *meter, f *program.Function, inputs []program.Tensor) ([]program.Tensor, error) {
	if !m.spend(opCost + len(inputs) + len(f.Outputs)) {
		return nil, ErrStopped
	}
	deaths := deaths(f)
	values := append([]program.Tensor(nil), inputs...)
	for i := range f.Ops {
		op := &f.Ops[i]
		results, err := evaluate(m, op, pick(values, op.Args))
		if errors.Is(err, ErrStopped) {
			return nil, err
		}
		if err != nil {
			return nil, fmt.Errorf("operation %d (%s): %w", i, op, err)
		}
		values = append(values, results...)
		for _, v := range deaths[i] {
			values[v] = program.Tensor{}
		}
	}
	return pick(values, f.Outputs), nil
}

func pick[T any](values []T, list []program.Value) []T {
	picked := make([]T, len(list))
	for i, v := range list {
		picked[i] = values[v]
	}
	return picked
}

// evaluate returns the results of an operation.
func evaluate(m *meter, op *program.Op, args []program.Tensor) ([]program.Tensor, error) {
	switch op.Code {
	case program.While:
		return while(m, op, args)
	case program.Conditional:
		index := int(program.Elements[int32](args[0])[0])
		if index < 0 || index >= len(op.Bodies) {
			index = len(op.Bodies) - 1
		}
		return call(m, op.Bodies[index], args[1:])
	}
	results := make([]program.Tensor, len(op.Results))
	for i, s := range op.Results {
		results[i] = program.NewTensor(s)
	}
	scratch := make([]uint64, (ScratchBytes(op, program.ShapesOf(args))+7)/8)
	compute(m, op, args, results, program.TensorOf(program.Uint64.Of(len(scratch)), scratch...).Data)
	return results, m.err()
}

func while(m *meter, op *program.Op, state []program.Tensor) ([]program.Tensor, error) {
	condition, body := op.Bodies[0], op.Bodies[1]
	for done := 0; ; done++ {
		holds, err := call(m, condition, state)
		if err != nil {
			return nil, err
		}
		if holds[0].Data[0] == 0 {
			return state, nil
		}
		if done == op.Bound {
			return nil, fmt.Errorf("%w of %d iterations", ErrBound, op.Bound)
		}
		if state, err = call(m, body, state); err != nil {
			return nil, err
		}
	}
}

// compute writes the results of an operation without bodies. If the meter stops it, they are incomplete.
func compute(m *meter, op *program.Op, args, results []program.Tensor, scratch []byte) {
	if !m.spend(opCost+len(args)) || results[0].Len() == 0 {
		return
	}
	if op.Code.IsElementwise() {
		inChunks(m, op.Code, args, results[0])
		return
	}
	elements := results[0].Type
	if op.Code == program.ArgMax || op.Code == program.ArgMin {
		elements = args[0].Type
	}
	switch elements {
	case program.Int8:
		structured[int8](m, op, args, results, scratch)
	case program.Int32:
		structured[int32](m, op, args, results, scratch)
	case program.Int64:
		structured[int64](m, op, args, results, scratch)
	case program.Bool, program.Uint8:
		structured[uint8](m, op, args, results, scratch)
	case program.Uint32:
		structured[uint32](m, op, args, results, scratch)
	case program.Uint64:
		structured[uint64](m, op, args, results, scratch)
	case program.Float32:
		structured[float32](m, op, args, results, scratch)
	case program.Float64:
		structured[float64](m, op, args, results, scratch)
	}
}

// structured computes an operation that is not element-wise, and whose results are not empty.
func structured[T program.Element](m *meter, op *program.Op, args, results []program.Tensor, scratch []byte) {
	dst := results[0]
	switch op.Code {
	case program.Constant:
		copyAll(m, dst.Data, op.Data)
	case program.Iota:
		indices[T](m, op.Axis, dst)
	case program.Random:
		random[T](m, op.Sizes, dst, args[0], args[1:])
	case program.Reshape:
		copyAll(m, dst.Data, args[0].Data)
	case program.Broadcast:
		broadcast[T](m, op.Axes, dst, args[0])
	case program.Transpose:
		transpose[T](m, op.Axes, dst, args[0])
	case program.Reverse:
		reverse[T](m, op.Axes, dst, args[0])
	case program.Slice:
		slice[T](m, op.Ranges, dst, args[0])
	case program.Concatenate:
		concatenate[T](m, op.Axis, dst, args)
	case program.Pad:
		pad[T](m, op.Padding, dst, args[0], args[1])
	case program.DynamicSlice:
		dynamicSlice[T](m, dst, args[0], args[1:])
	case program.DynamicUpdateSlice:
		dynamicUpdateSlice[T](m, dst, args[0], args[1], args[2:])
	case program.Gather:
		gather[T](m, op.Indexing, dst, args[0], args[1])
	case program.Scatter:
		scatter[T](m, op, dst, args[0], args[1], args[2])
	case program.Reduce:
		reduce[T](m, op, dst, args[0])
	case program.ReduceWindow:
		reduceWindow[T](m, op, dst, args[0])
	case program.Cumulative:
		cumulative[T](m, op, dst, args[0])
	case program.SelectAndScatter:
		selectAndScatter[T](m, op, dst, args[0], args[1])
	case program.Dot:
		dot[T](m, op.Dot, dst, args[0], args[1])
	case program.Convolution:
		convolution[T](m, op, dst, args[0], args[1])
	case program.ArgMax, program.ArgMin:
		argExtreme[T](m, op, dst, args[0])
	case program.Sort:
		sort(m, op, results, args, scratch)
	case program.TopK:
		topK[T](m, op, results, args, scratch)
	default:
		panic(unknown(op.Code))
	}
}

// unknown returns the message of a panic for an operation that the check should have rejected.
func unknown(code program.Code) string { return "plain: invalid operation " + string(code) }
