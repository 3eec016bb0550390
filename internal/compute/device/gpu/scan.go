package gpu

import (
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// scan returns the result of a Cumulative. If its lines are few and long, and the order of its terms affects no bit,
// each element gets a thread. A pass then combines some of the results of the pass before, which cover adjacent ranges.
func (g *graph) scan(op *program.Op, x view) view {
	const fewLines = 1 << 12
	typ, axis, radix := x.of.typ, op.Axis+1, g.options.unlessSmall(16, 3)
	n, direction := x.Dims[axis], -1
	needsOrder := typ.IsFloat() && (op.Combiner == program.Add || op.Combiner == program.Multiply)
	if needsOrder || n <= g.options.unlessSmall(256, 2) || x.Len()/n > fewLines {
		return g.cumulative(op, x)
	}
	if op.Backward {
		direction = 1
	}
	pass := func(x view, covered int) view {
		terms := []int{min(radix, ceilDiv(n, covered))}
		t := &tensor{typ: typ, args: reading(repeated, x), kind: "cumulative"}
		return g.array(t.chained(terms, 4), x.Dims, func(e *emitter, at []ptx.Index) ptx.Value {
			first := e.identity(op.Combiner, typ)
			return e.chain(terms, []ptx.Value{first}, func(term []ptx.Index) link {
				i := at[axis].PlusTimes(term[0], direction*covered)
				element := e.when(e.Below(i, n), first, func() ptx.Value { return e.at(x, replaced(at, axis, i)) })
				return combining(op.Combiner, typ, element)
			})[0]
		})
	}
	for covered := 1; covered < n; covered *= radix {
		x = pass(x, covered)
	}
	return x
}
