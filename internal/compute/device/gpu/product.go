package gpu

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A contraction is a Dot or a Convolution: each result is a chain of multiply-adds over a box of terms.
type contraction struct {
	result      layout
	terms       []int
	left, right factor

	batch, rows, columns []int // the axes of the result, in memory order
}

// A factor is one side of a contraction.
type factor struct {
	// strides has the distances in memory along the axes of the result, and then those of the terms. 0 means that the
	// factor is the same along an axis. Other values only affect the speed.
	strides []int
	at      func(e *emitter, result, term []ptx.Index) ptx.Value
}

func (f factor) varies(axis int) bool { return f.strides[axis] != 0 }

// factorOf returns the factor of a view that has the axes of the result, and then those of the terms.
func factorOf(v view) factor {
	return factor{v.Strides, func(e *emitter, result, term []ptx.Index) ptx.Value {
		return e.at(v, slices.Concat(result, term))
	}}
}

func (c *contraction) size(axes []int) int { return product(strided.Pick(c.result.Dims, axes)) }

func (c *contraction) problem() Problem {
	return Problem{c.size(c.batch), c.size(c.rows), c.size(c.columns), product(c.terms)}
}

// contract adds a contraction whose result is dense. Matrices of float32 get a kernel with tiles. Anything else, such
// as a depthwise convolution, gets a thread for each result.
func (g *graph) contract(c *contraction, args ...view) view {
	typ, order := args[0].of.typ, c.result.InMemoryOrder(firstAxes(len(c.result.Dims)))
	order = slices.DeleteFunc(order, func(axis int) bool { return c.result.Dims[axis] == 1 })
	if len(order) > 0 && !c.right.varies(order[len(order)-1]) {
		c.left, c.right = c.right, c.left // threads store neighboring columns
	}
	for _, axis := range order {
		switch {
		case !c.right.varies(axis):
			c.rows = append(c.rows, axis)
		case !c.left.varies(axis):
			c.columns = append(c.columns, axis)
		default:
			c.batch = append(c.batch, axis)
		}
	}
	p, t := c.problem(), &tensor{typ: typ, len: c.result.Len(), args: reading(repeated, args...)}
	if typ == program.Float32 && min(p.Rows, p.Columns) > 1 && p.Terms > quad {
		t.product = c
		return view{g.add(t), c.result}
	}
	t.kind = "product without tiles"
	dims := strided.Pick(c.result.Dims, order)
	return view{g.array(t.chained(c.terms, 5), dims, func(e *emitter, digits []ptx.Index) ptx.Value {
		at := make([]ptx.Index, len(c.result.Dims))
		setAxes(at, order, digits)
		return e.chain(c.terms, []ptx.Value{e.zero(typ)}, func(term []ptx.Index) link {
			x, y := c.left.at(e, at, term), c.right.at(e, at, term)
			return func(total []ptx.Value) {
				if typ == program.Float32 {
					total[0] = x.FMA(y, total[0])
				} else {
					total[0] = wrapped(total[0].Add(x.Mul(y)), typ)
				}
			}
		})[0]
	}).of, c.result}
}

func setAxes[T any](list []T, axes []int, values []T) {
	for i, axis := range axes {
		list[axis] = values[i]
	}
}

// dot stores its result with the axes in the wanted order, unless that is nil.
func (g *graph) dot(axes *program.DotAxes, x, y view, wanted []int) view {
	xBatch, yBatch := afterCopies(axes.LeftBatch), afterCopies(axes.RightBatch)
	xSum, ySum := shifted(axes.LeftSum), shifted(axes.RightSum)
	xFree, yFree := program.OtherAxes(len(x.Dims), xBatch, xSum), program.OtherAxes(len(y.Dims), yBatch, ySum)
	dims := slices.Concat(strided.Pick(x.Dims, xBatch), strided.Pick(x.Dims, xFree), strided.Pick(y.Dims, yFree))
	terms := strided.Pick(x.Dims, xSum)
	if product(terms) == 0 {
		return g.literal(x.of.typ, 0, dims)
	}
	all := slices.Concat(dims, terms)
	numbers, batch, rank := firstAxes(len(all)), len(xBatch), len(dims)
	side := func(v view, own, free []int) factor {
		return factorOf(v.with(v.Permuted(own).Broadcast(all, slices.Concat(numbers[:batch], free, numbers[rank:]))))
	}
	if wanted == nil || wanted[rank-1] < batch {
		wanted = numbers[:rank]
	}
	return g.contract(&contraction{
		result: strided.StoredAs(dims, wanted), terms: terms,
		left:  side(x, slices.Concat(xBatch, xFree, xSum), numbers[batch:batch+len(xFree)]),
		right: side(y, slices.Concat(yBatch, yFree, ySum), numbers[batch+len(xFree):rank]),
	}, x, y)
}

// A Problem is the size of a batch of matrix products.
type Problem struct{ Batch, Rows, Columns, Terms int }

// Operations returns the number of floating-point operations.
func (p Problem) Operations() float64 {
	return 2 * float64(p.Batch*p.Rows*p.Columns) * float64(p.Terms)
}

func (p Problem) String() string {
	return fmt.Sprintf("%dx%dx%dx%d", p.Batch, p.Rows, p.Columns, p.Terms)
}
