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
	IsScalar bool   // the first element of X serves all elements
	X        []byte // the memory of the operand: float32, or bools for LinkKeep
}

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
func Chain(links []Link, n int) {
	if len(links) == 0 || n == 0 {
		return
	}
	for i := range links {
		links[i].check(n)
	}
	const operations, turn = 1 << 16, 192 // of one call of the assembly; elements of its widest loop
	whole, some := n&^(chainGroup-1), max(turn, operations/len(links)/turn*turn)
	for lo := 0; lo < whole; lo += some {
		chainKernel.run(&links[0], len(links), lo, min(lo+some, whole))
	}
	if whole < n {
		chainGeneric(&links[0], len(links), whole, n)
	}
}

// check panics unless l is valid for n elements.
func (l *Link) check(n int) {
	need, mayBeScalar := 4*n, true
	switch l.Op {
	case LinkSquare, LinkSqrt:
		need, mayBeScalar = 0, false
	case LinkKeep:
		need, mayBeScalar = n, false
	case LinkStore, LinkPrefetch:
		mayBeScalar = false
	}
	if l.IsScalar {
		need = 4
	}
	if l.Op > LinkSqrt || l.IsScalar && !mayBeScalar || n < 0 || len(l.X) < need {
		const format = "kernel: Chain: operation %d (scalar: %v) with %d bytes for %d elements"
		panic(fmt.Sprintf(format, l.Op, l.IsScalar, len(l.X), n))
	}
}

// chainGeneric computes elements lo to hi with count links, link by link for some elements at a time.
func chainGeneric(links *Link, count, lo, hi int) {
	const some = 64
	var accumulators, repeated [some]float32
	for ; lo < hi; lo += some {
		a := accumulators[:min(some, hi-lo)]
		clear(a)
		for _, l := range unsafe.Slice(links, count) {
			switch {
			case l.Op == LinkSquare:
				multiplyGeneric(a, a, a)
			case l.Op == LinkSqrt:
				sqrtGeneric(a, a)
			case l.Op == LinkKeep:
				replaceWordsGeneric(wordsAs[uint32](a), l.X[lo:][:len(a)], wordsAs[uint32](a), 0, 0)
			case l.IsScalar:
				fillGeneric(wordsAs[uint32](repeated[:len(a)]), bitsOf(l.floats(0, 1)[0]))
				combine(l.Op, a, repeated[:len(a)])
			default:
				combine(l.Op, a, l.floats(lo, len(a)))
			}
		}
	}
}

// floats returns n elements of the operand.
func (l Link) floats(first, n int) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(&l.X[4*first])), n)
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
