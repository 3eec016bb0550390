package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// lower adds the nodes of a function to the graph, and returns its outputs.
func (g *graph) lower(f *program.Function, inputs []view) []view {
	values, orders := slices.Clone(inputs), wantedOrders(f)
	for i := range f.Ops {
		op := &f.Ops[i]
		values = append(values, g.lowerOp(op, strided.Pick(values, op.Args), orders[program.Value(len(values))])...)
	}
	return strided.Pick(values, f.Outputs)
}

// wantedOrders returns, for the values that a Transpose reads, the first such order of their axes.
func wantedOrders(f *program.Function) map[program.Value][]int {
	orders := map[program.Value][]int{}
	for i := range slices.Backward(f.Ops) {
		if op := &f.Ops[i]; op.Code == program.Transpose {
			orders[op.Args[0]] = op.Axes
		}
	}
	return orders
}

// lowerOp returns the results of an operation. wanted is the order of axes that the first result should have in
// memory, or nil.
func (g *graph) lowerOp(op *program.Op, args []view, wanted []int) []view {
	args = g.readable(op, args)
	switch {
	case op.Code == program.While:
		return g.while(op, args)
	case op.Code == program.Conditional:
		return g.conditional(op, args)
	case op.Results[0].Len() == 0:
		results := make([]view, len(op.Results))
		for i, shape := range op.Results {
			results[i] = g.constant(shape, nil)
		}
		return results
	}
	if result, ok := g.lowerCheap(op, args); ok {
		return []view{result}
	}
	return g.remember(appendViews(op.Key(), args), func() []view {
		if !slices.ContainsFunc(args, func(v view) bool { return v.Len() == 0 }) {
			if result, ok := g.lowerCostly(op, args, wanted); ok {
				return []view{result}
			}
		}
		return g.fallback(op, g.allWidened(args))
	})
}

// lowerCheap returns the result of an element-wise operation, or of one that only makes a view.
func (g *graph) lowerCheap(op *program.Op, args []view) (_ view, ok bool) {
	shape := op.Results[0]
	switch op.Code {
	case program.Constant:
		return g.constant(shape, op.Data), true
	case program.Iota:
		return g.iota(shape, op.Axis), true
	case program.Reshape:
		return g.reshape(args[0], shape.Dims...), true
	}
	if len(args) == 1 {
		if l, ok := args[0].After(op); ok {
			return args[0].with(l), true
		}
	}
	if op.Code.IsElementwise() {
		return g.elementwise(op.Code, shape.Type, args...), true
	}
	return view{}, false
}

// iota computes the indices once, and broadcasts them along the other axes.
func (g *graph) iota(shape program.Shape, axis int) view {
	op := &program.Op{Code: program.Iota, Results: []program.Shape{shape.Type.Of(shape.Dims[axis])}}
	indices := g.remember(op.Key(), func() []view { return g.fallback(op, nil) })[0]
	return indices.with(indices.Broadcast(shape.Dims, []int{axis}))
}

// lowerCostly returns the result of any other operation, unless package plain has to compute it. No operand is empty.
// An attempt that fails may leave nodes behind, which nothing needs.
func (g *graph) lowerCostly(op *program.Op, args []view, wanted []int) (_ view, ok bool) {
	shape := op.Results[0]
	switch op.Code {
	case program.Random:
		return g.random(op, args), true
	case program.Concatenate:
		return g.concatenate(shape, op.Axis, args), true
	case program.Pad:
		result := g.pad(args[0], args[1], op.Padding)
		g.pads[string(appendViews(nil, []view{result}))] = padOperands{args[0], args[1], op.Padding}
		return result, true
	case program.DynamicSlice:
		return g.dynamicSlice(shape, args), true
	case program.DynamicUpdateSlice:
		return g.dynamicUpdate(args), true
	case program.Gather:
		return g.gather(op, args[0], args[1])
	case program.Scatter:
		return g.scatter(op, args[0], args[1], args[2])
	case program.ReduceWindow:
		return g.reduceWindow(op, args[0])
	}
	if shape.Type != program.Float32 {
		return view{}, false
	}
	switch op.Code {
	case program.Reduce:
		if op.Combiner != program.Multiply {
			return g.reduce(op.Combiner, args[0], op.Axes), true
		}
	case program.SelectAndScatter:
		return g.poolGradient(op, args[0], args[1])
	case program.Dot:
		return g.dot(args[0], args[1], op.Dot, wanted), true
	case program.Convolution:
		return g.convolution(op, args[0], args[1])
	}
	return view{}, false
}
