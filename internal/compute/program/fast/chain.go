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
	if n == nil || n.results[0].typ != program.Float32 || n.results[0].len < chainedFrom {
		return false
	}
	if n.code == program.Select {
		otherwise := n.args[2].scalar()
		return otherwise != nil && cast[uint32](otherwise)[0] == 0
	}
	_, ok := linkOps[n.code]
	return ok || n.code == program.Sqrt
}

// findChains marks the instructions that continue the chain of the one before them, and the values that exist only in
// the accumulator. It first moves the loads that would interrupt a chain in front of it.
func (c *coder) findChains() {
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
	for i, p := range c.code {
		for _, input := range p.inputs {
			input.lastRead = i
		}
	}
	for i := 1; i < len(c.code); i++ {
		before, p := c.code[i-1], c.code[i]
		if before.isLinkable() && p.isLinkable() {
			p.continuesChain, before.isChained, p.isChained = true, true, true
			v := before.result
			isReadTwice := len(p.inputs) == 2 && p.inputs[0] == p.inputs[1] && p.node.code != program.Multiply
			v.isAccumulated = v.memory == nil && v.lastRead == i && !isReadTwice
		}
	}
}

// appendLinks appends the links of an instruction whose operands have their registers. accumulator is the value that
// the links so far have computed, or nil.
func (p *pending) appendLinks(links []link, accumulator *value) []link {
	at := slices.Index(p.inputs, accumulator)
	if at < 0 {
		at = 0
		if p.node.code == program.Select {
			at = 1
		}
		links = append(links, link{kernel.LinkLoad, p.args[at]})
	}
	switch code := p.node.code; {
	case code == program.Sqrt:
		links = append(links, link{op: kernel.LinkSqrt})
	case code == program.Select:
		links = append(links, link{kernel.LinkKeep, p.args[0]})
	case code == program.Multiply && p.inputs[0] == p.inputs[1]:
		links = append(links, link{op: kernel.LinkSquare})
	default:
		links = append(links, link{linkOps[code][at], p.args[1-at]})
	}
	if !p.result.isAccumulated {
		links = append(links, link{kernel.LinkStore, p.dst})
	}
	return links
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
		next := link{kernel.LinkPrefetch, o}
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

// runChain computes elements lo to hi of a loop with some length.
func runChain(w *Workspace, s *kernel.Scratch, chain []link, room []byte, lo, hi, length int) {
	links := s.Links(len(chain))
	for i := range chain {
		l, ahead := &chain[i], 0
		if l.op == kernel.LinkPrefetch {
			ahead = min(hi-lo, length-hi)
		}
		links[i] = kernel.Link{Op: l.op, IsScalar: l.isScalar, X: l.of(w, room, lo+ahead, hi+ahead)}
	}
	kernel.Chain(links, hi-lo)
}
