package gpu

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A panel is the part of one factor that a block has in shared memory: some lines, which are rows or columns. It has
// Tile.Stages buffers, each for a round of Tile.Terms terms. So later rounds arrive while one is multiplied.
type panel struct {
	*emitter
	factor
	of    *contraction
	tile  Tile
	batch []ptx.Index // the block's indices in the result; only those of the batch count

	axes       []int     // of the result
	total      int       // lines of the product
	lines, own int       // of the block, and of a thread
	first      ptx.Index // line of the block
	thread     ptx.Index // among those that have different lines
	memory     ptx.Index

	// Whether the terms of a line are neighbors, and not the lines of a term: in global and in shared memory.
	loadsByTerm, isByTerm bool
}

// allocate chooses the panel's layout, and gives it its shared memory.
func (p *panel) allocate(stages int) {
	innermost := func(dims, strides []int) int {
		for axis, dim := range slices.Backward(dims) {
			if dim > 1 && strides[axis] != 0 {
				return max(strides[axis], -strides[axis])
			}
		}
		return math.MaxInt
	}
	dims := p.of.result.Dims
	alongLines := innermost(strided.Pick(dims, p.axes), strided.Pick(p.strides, p.axes))
	p.loadsByTerm = innermost(p.of.terms, p.strides[len(dims):]) <= alongLines
	p.isByTerm = p.loadsByTerm && !p.tile.Transposes || p.own == 1
	p.memory = p.Share(stages * p.len())
}

// run returns how many neighboring lines a thread has.
func (p *panel) run() int { return min(p.own, quad) }

// line returns line i of the thread, within the block.
func (p *panel) line(i int) ptx.Index {
	run, threads := p.run(), p.lines/p.own
	return p.thread.Times(run).Next(i/run*run*threads + i%run)
}

// place returns a position in shared memory. The padding and the order of the lines spread the accesses of a warp over
// all banks.
func (p *panel) place(buffer, line, term ptx.Index) ptx.Index {
	start := p.memory.PlusTimes(buffer, p.len())
	if !p.isByTerm {
		return start.Plus(line).PlusTimes(term, p.lines+quad)
	}
	run, within := p.DivMod(line, p.run())
	return start.Plus(term).PlusTimes(run.PlusTimes(within, p.lines/p.run()), p.tile.Terms+quad)
}

func (p *panel) len() int {
	if p.isByTerm {
		return p.lines * (p.tile.Terms + quad)
	}
	return p.tile.Terms * (p.lines + quad)
}

// element returns the factor for a line of the block and a term of a round, or 0 beyond the product.
func (p *panel) element(round, line, term ptx.Index) ptx.Value {
	line, term = p.first.Plus(line), term.PlusTimes(round, p.tile.Terms)
	exists := p.Below(line, p.total).And(p.Below(term, product(p.of.terms)))
	return p.when(exists, p.Const(ptx.F32, 0), func() ptx.Value {
		at := slices.Clone(p.batch)
		setAxes(at, p.axes, p.Digits(line, strided.Pick(p.of.result.Dims, p.axes)))
		return p.factor.at(p.emitter, at, p.Digits(term, p.of.terms))
	})
}

// piece returns one of the pieces of 1 or 4 elements into which the copy of a round is divided, and its first element.
// Neighboring pieces lie together in global memory.
func (p *panel) piece(round, number ptx.Index, width int) (values []ptx.Value, line, term ptx.Index) {
	const sector = 8 // floats that a card reads at least
	along := &term
	switch {
	case !p.loadsByTerm:
		term, line = p.DivMod(number, p.lines/width)
		line, along = line.Times(width), &line
	case p.isByTerm:
		line, term = p.DivMod(number, p.tile.Terms/width)
		term = term.Times(width)
	default:
		at := p.Digits(number, []int{p.tile.Terms / sector, p.lines, sector})
		line, term = at[1], at[2].PlusTimes(at[0], sector)
	}
	for range width {
		values, *along = append(values, p.element(round, line, term)), along.Next(1)
	}
	*along = along.Next(-width)
	return values, line, term
}

// copies returns the thread's share of the copies that bring a round to a buffer.
func (p *panel) copies(round, buffer ptx.Index) (share []func()) {
	width := 1
	if p.loadsByTerm == p.isByTerm {
		if values, _, _ := p.piece(round, p.Thread(), quad); p.IsOneLoad(values...) {
			width = quad
		}
	}
	pieces := p.lines * p.tile.Terms / width
	for first := 0; first < pieces; first += p.Threads() {
		share = append(share, func() {
			number := p.Thread().Next(first)
			isNeeded := p.Below(number, pieces)
			p.under(isNeeded, func() {
				values, line, term := p.piece(round, number, width)
				p.BeginCopy(p.place(buffer, line, term), isNeeded, values...)
			})
		})
	}
	return share
}

// reader returns a function that gives the thread's factors for each term of a buffer, in order.
func (p *panel) reader(buffer ptx.Index) func(term int) []ptx.Value {
	quads := make([][]ptx.Value, p.own)
	return func(term int) (values []ptx.Value) {
		for i := range p.own {
			switch at := p.place(buffer, p.line(i), ptx.At(term)); {
			case p.isByTerm:
				if term%quad == 0 {
					quads[i] = p.LoadShared(at, quad)
				}
				values = append(values, quads[i][term%quad])
			case i%p.run() == 0:
				values = append(values, p.LoadShared(at, p.run())...)
			}
		}
		return values
	}
}
