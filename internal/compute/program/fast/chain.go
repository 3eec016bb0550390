package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// Consecutive instructions of simple float32 arithmetic become one call of kernel.Chain, which passes each result to
// the next operation in an accumulator. That saves passes over the tile, and overlaps arithmetic with the loads.

// A link is a kernel.Link whose memory depends on the tile.
type link struct {
	op kernel.LinkOp
	operand
	bound float32
}

// chainedFrom is the length of a loop from which chains pay for their setup.
const chainedFrom = 128

// linkOps has the links of the operations with two operands, for an accumulator that is the first or the second one.
var linkOps = map[program.Code][2]kernel.LinkOp{
	program.Add:      {kernel.LinkAdd, kernel.LinkAdd},
	program.Subtract: {kernel.LinkSubtract, kernel.LinkSubtractFrom},
	program.Multiply: {kernel.LinkMultiply, kernel.LinkMultiply},
	program.Divide:   {kernel.LinkDivide, kernel.LinkDivideInto},
	program.Maximum:  {kernel.LinkGreatest, kernel.LinkGreatest},
	program.Minimum:  {kernel.LinkLeast, kernel.LinkLeast},
}

// isLinkable reports whether an instruction can be a part of a chain.
func (p *pending) isLinkable() bool {
	n := p.node
	if p.gate != nil {
		return true
	}
	if n == nil || n.results[0].typ != program.Float32 || n.results[0].len < chainedFrom {
		return false
	}
	if n.code == program.Select {
		return n.args[2].isPositiveZero()
	}
	_, ok := linkOps[n.code]
	return ok || n.code == program.Sqrt
}

// findChains marks the instructions that continue the chain of the one before them, and the values that exist only in
// the accumulator.
func (c *coder) findChains() {
	c.moveFoldsBack()
	c.moveLoadsForward()
	for i, p := range c.code {
		p.isChained = p.gate != nil // it exists only as a link
		for _, input := range p.inputs {
			input.lastRead = i
		}
	}
	for i := 1; i < len(c.code); i++ {
		before, p := c.code[i-1], c.code[i]
		if before.isLinkable() && p.isLinkable() {
			p.continuesChain, before.isChained, p.isChained = true, true, true
			v := before.result
			v.isAccumulated = v.memory == nil && v.lastRead == i && !p.readsFromMemory(v)
		}
	}
}

// moveFoldsBack moves the folds of linkable results to the end, so that they interrupt no chain.
func (c *coder) moveFoldsBack() {
	var code, folds []*pending
	isLinked := map[*value]bool{}
	for _, p := range c.code {
		isLinked[p.result] = p.isLinkable()
		if p.fold != nil && isLinked[p.inputs[0]] {
			folds = append(folds, p)
		} else {
			code = append(code, p)
		}
	}
	c.code = append(code, folds...)
}

// moveLoadsForward moves the loads that would interrupt a chain in front of it.
func (c *coder) moveLoadsForward() {
	start := 0 // of the linkable instructions before i
	for i, p := range c.code {
		if p.load != nil && p.result.memory == nil {
			copy(c.code[start+1:], c.code[start:i])
			c.code[start] = p
			start++
		} else if !p.isLinkable() {
			start = i + 1
		}
	}
}

// shortenRegisters makes those registers cyclic that only chains read: of values that repeat, such as the mean of each
// channel, and of values that a chain stores for its own later links. It returns the period.
func (c *coder) shortenRegisters(tile int) (period int) {
	cycle := kernel.Cycle{Period: kernel.ChainTurn}
	if i := slices.IndexFunc(c.code, func(p *pending) bool { return p.period > 0 }); i >= 0 {
		cycle.Period = roundUp(kernel.ChainTurn, c.code[i].period)
	}
	if cycle.Len() > tile {
		return cycle.Period
	}
	chainOf, chain := map[*value]int{}, 0 // the index of a chain is that of its first instruction
	for i, p := range c.code {
		if !p.continuesChain {
			chain = i
		}
		for _, v := range p.inputs {
			if !p.isChained || !v.isKept && chainOf[v] != chain {
				v.cyclic = 0
			}
		}
		repeats := p.period > 0 && cycle.Period%p.period == 0
		if r := p.result; r.hasRegister() && r.size == 4 && (p.isChained || repeats) {
			r.cyclic, chainOf[r] = cycle.Len(), chain
		}
	}
	return cycle.Period
}

// readsFromMemory reports whether the links of an instruction need a value in memory, although it is the accumulator.
func (p *pending) readsFromMemory(v *value) bool {
	if p.gate != nil {
		return p.inputs[1] == v
	}
	return len(p.inputs) == 2 && p.inputs[0] == p.inputs[1] && p.node.code != program.Multiply
}

// appendLinks appends the links of an instruction whose operands have their registers. accumulator is the value that
// the links so far have computed, or nil.
func (p *pending) appendLinks(links []link, accumulator *value) []link {
	at := slices.Index(p.inputs, accumulator)
	if at < 0 || p.gate != nil && at > 0 {
		at = 0
		if p.gate == nil && p.node.code == program.Select {
			at = 1
		}
		links = append(links, link{op: kernel.LinkLoad, operand: p.args[at]})
	}
	links = append(links, p.operationLinks(at)...)
	if !p.result.isAccumulated {
		links = append(links, link{op: kernel.LinkStore, operand: p.dst})
	}
	return links
}

// operationLinks returns the links that compute an instruction if the accumulator is its input with index at.
func (p *pending) operationLinks(at int) []link {
	switch {
	case p.gate != nil:
		return []link{{p.gate.op, p.args[1], p.gate.bound}}
	case p.node.code == program.Sqrt:
		return []link{{op: kernel.LinkSqrt}}
	case p.node.code == program.Select:
		return []link{{op: kernel.LinkKeep, operand: p.args[0]}}
	case p.node.code == program.Multiply && p.inputs[0] == p.inputs[1]:
		return []link{{op: kernel.LinkSquare}}
	}
	other := p.args[1-at]
	if links, ok := boundLinks(p.node.code, p.node.args[1-at], other); ok {
		return links
	}
	return []link{{op: linkOps[p.node.code][at], operand: other}}
}

// prefetchedFrom is the length of a loop from which its tensors may be absent from the caches.
const prefetchedFrom = 4 * tileLen

// addPrefetches lets the longest chain of a loop ask for the next tile of each tensor that the loop reads or writes in
// order. A loop visits its tensors in bursts, which the processor's prefetcher does not run ahead of.
func (l *loop) addPrefetches(code []*pending) {
	longest := &l.code[0]
	for i := range l.code {
		if len(l.code[i].chain) > len(longest.chain) {
			longest = &l.code[i]
		}
	}
	if l.len < prefetchedFrom || longest.chain == nil {
		return
	}
	var links []link
	add := func(o operand) {
		next := link{op: kernel.LinkPrefetch, operand: o}
		if o.memory != nil && o.size == 4 && !o.isScalar && !slices.Contains(links, next) {
			links = append(links, next)
		}
	}
	for _, p := range code {
		if p.load == nil {
			for _, arg := range p.args {
				add(arg)
			}
		}
		if p.fold == nil {
			add(p.dst)
		}
	}
	longest.chain = append(links, longest.chain...)
}

// runChain computes a tile.
func (l *loop) runChain(w *Workspace, s *kernel.Scratch, chain []link, room []byte, t tile) {
	links, n := s.Links(len(chain)), t.hi-t.lo
	for i := range chain {
		from, to, ahead := &chain[i], &links[i], 0
		if from.op == kernel.LinkPrefetch {
			ahead = min(n, l.len-t.hi)
		}
		to.Op, to.IsScalar, to.IsCyclic, to.Bound = from.op, from.isScalar, from.cyclic > 0, from.bound
		to.X = from.of(w, room, t.lo+ahead, t.hi+ahead)
	}
	kernel.Chain(links, n, kernel.Cycle{Period: l.cycle, Phase: t.lo % l.cycle})
}
