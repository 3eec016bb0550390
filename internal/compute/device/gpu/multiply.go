package gpu

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// productKernel computes a group with a product.
func (e *emitter) productKernel(c *contraction) {
	problem := c.problem()
	tile := chooseTile(problem, e.options.Rates)
	e.group.tile = tile
	e.begin(tile.blocks(problem), tile.threads())
	e.Resident = tile.Resident
	left := &panel{factor: c.left, axes: c.rows, total: problem.Rows, lines: tile.Rows, own: tile.ThreadRows}
	right := &panel{
		factor: c.right, axes: c.columns, total: problem.Columns, lines: tile.Columns, own: tile.ThreadColumns,
	}

	// Blocks that run at the same time share the factor with fewer lines. A warp has 4×8 threads, in an order in
	// which neighbors share their reads of shared memory.
	outer, inner := left, right
	if left.total < right.total {
		outer, inner = right, left
	}
	blockDims := []int{problem.Batch, ceilDiv(outer.total, outer.lines), ceilDiv(inner.total, inner.lines)}
	block := e.Digits(e.Block(e.group.blocks), blockDims)
	outer.first, inner.first = block[1].Times(outer.lines), block[2].Times(inner.lines)
	down, across := left.lines/left.own, right.lines/right.own
	thread := e.Digits(e.Thread(), []int{down / 4, across / 8, 2, 8, 2})
	left.thread = thread[4].PlusTimes(thread[2], 2).PlusTimes(thread[0], 4)
	right.thread = thread[3].PlusTimes(thread[1], 8)
	at := make([]ptx.Index, len(c.result.Dims))
	setAxes(at, c.batch, e.Digits(block[0], strided.Pick(c.result.Dims, c.batch)))
	for _, p := range []*panel{left, right} {
		p.emitter, p.of, p.tile, p.batch = e, c, tile, at
		p.allocate(min(tile.Stages, ceilDiv(problem.Terms, tile.Terms)))
	}

	for i, sum := range e.multiply(left, right, problem.Terms) {
		row, column := left.first.Plus(left.line(i/right.own)), right.first.Plus(right.line(i%right.own))
		setAxes(at, c.rows, e.Digits(row, strided.Pick(c.result.Dims, c.rows)))
		setAxes(at, c.columns, e.Digits(column, strided.Pick(c.result.Dims, c.columns)))
		// Adding -0 changes nothing. It lets the sums lie in other registers than a wide store needs, in better banks.
		e.given = sum.Get().Add(math.Copysign(0, -1))
		exists := e.Below(row, left.total).And(e.Below(column, right.total))
		e.under(exists, func() { e.computeAt(positionOf(c.result, at)) })
		if (i+1)%(2*right.own) == 0 {
			e.flush()
		}
	}
	e.flush()
}

// multiply returns the sums of a thread, row by row.
func (e *emitter) multiply(left, right *panel, terms int) ptx.Variables {
	tile := left.tile
	rounds := ceilDiv(terms, tile.Terms)
	ahead := tile.Stages - 1 // rounds that are under way
	if rounds <= tile.Stages {
		ahead = rounds
	}
	bufferOf := func(round ptx.Index) ptx.Index {
		_, buffer := e.DivMod(round, tile.Stages)
		return buffer
	}
	copies := func(round ptx.Index) []func() {
		return append(left.copies(round, bufferOf(round)), right.copies(round, bufferOf(round))...)
	}
	for round := range ahead {
		for _, begin := range copies(ptx.At(round)) {
			begin()
		}
		e.EndCopies()
	}

	sums := e.Variables(slices.Repeat([]ptx.Value{e.Const(ptx.F32, 0)}, left.own*right.own))
	// add multiplies the first terms of a round, and begins some copies during the first half of them.
	add := func(round ptx.Index, terms int, copies []func()) {
		e.AwaitCopies(ahead - 1)
		e.Barrier()
		readLeft, readRight := left.reader(bufferOf(round)), right.reader(bufferOf(round))
		nextXs, nextYs, share := readLeft(0), readRight(0), ceilDiv(2*len(copies), terms)
		for term := range terms {
			xs, ys := nextXs, nextYs
			if term+1 < terms {
				nextXs, nextYs = readLeft(term+1), readRight(term+1)
			}
			for range min(share, len(copies)) {
				copies[0]()
				copies = copies[1:]
			}
			for n := range sums {
				i, j := n/right.own, n%right.own
				if i%2 == 1 { // in a zigzag, each instruction shares a factor with the one before it
					j = right.own - 1 - j
				}
				sums[i*right.own+j].AddProduct(xs[i], ys[j])
			}
		}
		e.EndCopies()
	}
	e.Loop(terms/tile.Terms, func(round ptx.Index) {
		var later []func()
		if ahead < rounds {
			later = copies(round.Next(ahead))
		}
		add(round, tile.Terms, later)
	})
	if terms%tile.Terms > 0 {
		add(ptx.At(rounds-1), terms%tile.Terms, nil)
	}
	e.AwaitCopies(0)
	return sums
}
