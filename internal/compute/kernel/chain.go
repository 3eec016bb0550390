package kernel

import (
	"fmt"
	"unsafe"
)

var chainKernel = define("chain", chainGeneric)

// LinkOp is what a [Link] does with the accumulator a and an element x of its operand. Each operation is rounded to
// float32.
type LinkOp uint8

// The operations. The generator of the assembly lists them in the same order.
const (
	LinkMultiply     LinkOp = iota // a = a*x
	LinkAdd                        // a = a+x
	LinkLoad                       // a = x
	LinkStore                      // x = a; a NaN becomes the canonical one; no scalar
	LinkPrefetch                   // asks for the cache lines of x, and leaves a as it is; no scalar
	LinkSubtract                   // a = a-x
	LinkSubtractFrom               // a = x-a
	LinkLowerBound                 // a = Bound if a < Bound; no operand
	LinkUpperBound                 // a = Bound if a > Bound; no operand
	LinkIfAbove                    // a = x if a > Bound, and +0 otherwise; no scalar
	LinkIfBelow                    // a = x if a < Bound, and +0 otherwise; no scalar
	LinkUnlessAtMost               // a = +0 if a <= Bound, and x otherwise; no scalar
	LinkSquare                     // a = a*a; no operand
	LinkKeep                       // a = +0 where the bool x is 0; no scalar
	LinkGreatest                   // a = fmath.Maximum32(a, x)
	LinkLeast                      // a = fmath.Minimum32(a, x)
	LinkDivide                     // a = a/x
	LinkDivideInto                 // a = x/a
	LinkSqrt                       // a = sqrt(a); no operand
)

// Link is a step of a [Chain].
type Link struct {
	Op       LinkOp
	IsScalar bool    // the first element of X serves all elements
	IsCyclic bool    // X has the elements of a [Cycle]; not for LinkKeep
	Bound    float32 // of the operations that compare the accumulator
	X        []byte  // the memory of the operand: float32, or bools for LinkKeep
}

// A Cycle lets operands of a [Chain] be so short that they stay in the L1 cache. Such an operand has Len elements, and
// is one of these:
//
//   - Its elements repeat with the period, and element (Phase+i) % Period serves as element i.
//   - A link stores it for later links. Its contents are undefined afterwards.
//
// The zero value suits a chain without such operands.
type Cycle struct {
	Period int // at least ChainTurn
	Phase  int // less than the period
}

// ChainTurn is the most elements that a [Chain] passes through its links at a time.
const ChainTurn = 192

// Len returns the number of elements in an operand.
func (c Cycle) Len() int { return c.Period + ChainTurn }

// phaseAt returns the index of element i in an operand.
func (c Cycle) phaseAt(i int) int { return (c.Phase + i) % max(c.Period, 1) }

// chainGroup is the number of elements of which chainKernel takes a multiple.
const chainGroup = 16

// Chain computes several element-wise operations in one pass, with the intermediate results in registers:
//
//	for i := range n {
//		a := +0
//		for _, l := range links { apply l.Op to a and element i of l.X }
//	}
//
// A vector that a link stores may be the vector of other links too, but it overlaps no operand in any other way. links
// escapes to the heap, so a caller that must not allocate takes it from [Scratch.Links].
func Chain(links []Link, n int, cycle Cycle) {
	if len(links) == 0 || n == 0 {
		return
	}
	for i := range links {
		links[i].check(n, cycle)
	}
	const operations = 1 << 16 // of one call of the assembly
	whole, some := n&^(chainGroup-1), max(ChainTurn, operations/len(links)/ChainTurn*ChainTurn)
	for lo := 0; lo < whole; lo += some {
		chainKernel.run(&links[0], len(links), lo, min(lo+some, whole), cycle.Period, cycle.phaseAt(lo))
	}
	if whole < n {
		chainGeneric(&links[0], len(links), whole, n, cycle.Period, cycle.phaseAt(whole))
	}
}

// check panics unless l is valid for n elements.
func (l *Link) check(n int, cycle Cycle) {
	need, mayBeScalar := 4*n, true
	switch l.Op {
	case LinkSquare, LinkSqrt, LinkLowerBound, LinkUpperBound:
		need, mayBeScalar = 0, false
	case LinkKeep:
		need, mayBeScalar = n, false
	case LinkStore, LinkPrefetch, LinkIfAbove, LinkIfBelow, LinkUnlessAtMost:
		mayBeScalar = false
	}
	if l.IsScalar {
		need = 4
	}
	isValid := l.Op <= LinkSqrt && (mayBeScalar || !l.IsScalar) && n >= 0
	if l.IsCyclic {
		need = 4 * cycle.Len()
		isValid = isValid && l.Op != LinkKeep && cycle.Period >= ChainTurn && uint(cycle.Phase) < uint(cycle.Period)
	}
	if !isValid || len(l.X) < need {
		const format = "kernel: Chain: operation %d (scalar: %v, cyclic: %v) with %d bytes for %d elements and %+v"
		panic(fmt.Sprintf(format, l.Op, l.IsScalar, l.IsCyclic, len(l.X), n, cycle))
	}
}

// chainGeneric computes elements lo to hi with count links, link by link for some elements at a time. phase is the
// index of element lo in a cyclic operand.
func chainGeneric(links *Link, count, lo, hi, period, phase int) {
	const some = 64
	var accumulators, repeated [some]float32
	for ; lo < hi; lo, phase = lo+some, (Cycle{period, phase}).phaseAt(some) {
		a := accumulators[:min(some, hi-lo)]
		clear(a)
		for _, l := range unsafe.Slice(links, count) {
			first := lo
			if l.IsCyclic {
				first = phase
			}
			switch {
			case l.Op == LinkSquare:
				multiplyGeneric(a, a, a)
			case l.Op == LinkSqrt:
				sqrtGeneric(a, a)
			case l.Op == LinkLowerBound || l.Op == LinkUpperBound:
				l.limit(a)
			case l.Op == LinkIfAbove || l.Op == LinkIfBelow || l.Op == LinkUnlessAtMost:
				l.gate(a, l.floats(first, len(a)))
			case l.Op == LinkKeep:
				replaceWordsGeneric(wordsAs[uint32](a), l.X[lo:][:len(a)], wordsAs[uint32](a), 0, 0)
			case l.IsScalar:
				fillGeneric(wordsAs[uint32](repeated[:len(a)]), bitsOf(l.floats(0, 1)[0]))
				combine(l.Op, a, repeated[:len(a)])
			default:
				combine(l.Op, a, l.floats(first, len(a)))
			}
		}
	}
}

// floats returns n elements of the operand.
func (l Link) floats(first, n int) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(&l.X[4*first])), n)
}

// limit replaces the accumulators that lie beyond the link's bound.
func (l Link) limit(a []float32) {
	for i, v := range a {
		if l.Op == LinkLowerBound && v < l.Bound || l.Op == LinkUpperBound && v > l.Bound {
			a[i] = l.Bound
		}
	}
}

// gate replaces each accumulator by its element of x or by +0, depending on its relation to the link's bound.
func (l Link) gate(a, x []float32) {
	for i, v := range a {
		a[i] = 0
		switch {
		case l.Op == LinkIfAbove && v > l.Bound,
			l.Op == LinkIfBelow && v < l.Bound,
			l.Op == LinkUnlessAtMost && !(v <= l.Bound):
			a[i] = x[i]
		}
	}
}

// combine applies an operation that has an operand of float32.
func combine(op LinkOp, a, x []float32) {
	switch op {
	case LinkMultiply:
		multiplyGeneric(a, a, x)
	case LinkAdd:
		addGeneric(a, x)
	case LinkLoad:
		copy(a, x)
	case LinkStore:
		for i, v := range a {
			x[i] = quiet32(v)
		}
	case LinkSubtract:
		differenceGeneric(a, a, x)
	case LinkSubtractFrom:
		differenceGeneric(a, x, a)
	case LinkGreatest:
		greatestGeneric(a, a, x)
	case LinkLeast:
		leastGeneric(a, a, x)
	case LinkDivide:
		quotientGeneric(a, a, x)
	case LinkDivideInto:
		quotientGeneric(a, x, a)
	}
}
