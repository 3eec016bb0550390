package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// The layout of a kernel.Link in bytes.
const linkOp, linkIsScalar, linkIsCyclic, linkBound, linkPointer, linkSize = 0, 1, 2, 4, 8, 32

// linkCode writes an operation of a chain, either for each register or for all at once. x is a register or memory.
type linkCode struct {
	each func(a VecVirtual, x Op) // it has a form with a scalar operand too
	all  func(a bundle, at linkSite)
}

// linkSite is where an operation is written: the current elements of its operand, as either type, its bound, and a
// prefix for labels.
type linkSite struct {
	floats, bools stream
	bound         Mem
	label         string
}

// linkCodes are the operations in the order of kernel.LinkOp, in which the assembly looks for them: frequent ones
// first.
func (s isa) linkCodes() []linkCode {
	forward := func(write instruction) linkCode {
		return linkCode{each: func(a VecVirtual, x Op) { write(x, a, a) }}
	}
	loaded := func(x Op) VecVirtual {
		v := s.vec()
		VMOVUPS(x, v)
		return v
	}
	reversed := func(write instruction) linkCode {
		return linkCode{each: func(a VecVirtual, x Op) { write(a, loaded(x), a) }}
	}
	alone := func(write func(a VecVirtual)) linkCode {
		return linkCode{all: func(all bundle, _ linkSite) {
			for _, a := range all {
				write(a)
			}
		}}
	}
	return []linkCode{
		forward(VMULPS),
		forward(VADDPS),
		{each: func(a VecVirtual, x Op) { VMOVUPS(x, a) }},
		{all: s.storeLink},
		{all: s.prefetchLink},
		forward(VSUBPS),
		reversed(VSUBPS),
		s.boundLink(VMAXPS),
		s.boundLink(VMINPS),
		s.gateLink(greater),
		s.gateLink(less),
		s.gateLink(notLE),
		alone(func(a VecVirtual) { VMULPS(a, a, a) }),
		{all: s.keepLink},
		{each: func(a VecVirtual, x Op) {
			v := loaded(x)
			nan := s.holds(by(VCMPPS, unordered), bundle{a}, bundle{v})
			VMAXPS(a, v, v) // in both orders: see extreme
			VMAXPS(x, a, a)
			VANDPS(v, a, a)
			VORPS(nan[0], a, a)
		}},
		{each: func(a VecVirtual, x Op) {
			v := loaded(x)
			VMINPS(a, v, v) // in both orders, so that the union of their bits has a NaN or a -0 of either operand
			VMINPS(x, a, a)
			VORPS(v, a, a)
		}},
		forward(VDIVPS),
		reversed(VDIVPS),
		alone(func(a VecVirtual) { VSQRTPS(a, a) }),
	}
}

// boundLink returns the link for VMAXPS or VMINPS. These keep the accumulator if it is NaN, or if both values are zero.
func (s isa) boundLink(extreme instruction) linkCode {
	return linkCode{all: func(all bundle, at linkSite) {
		bound := s.vec()
		VBROADCASTSS(at.bound, bound)
		for _, a := range all {
			extreme(a, bound, a)
		}
	}}
}

// gateLink returns the link that takes its operand where a predicate holds for the accumulator and the bound.
func (s isa) gateLink(predicate U8) linkCode {
	return linkCode{all: func(all bundle, at linkSite) {
		bound := s.vec()
		VBROADCASTSS(at.bound, bound)
		for i, a := range all {
			VANDPS(at.floats.at(i*s.lanes(4)), s.holds(by(VCMPPS, predicate), bundle{a}, bundle{bound})[0], a)
		}
	}}
}

func (s isa) storeLink(all bundle, at linkSite) {
	s.unlessNaN(at.label+"numbers", s.vec(), all)
	nan := s.pattern(nan32)[0]
	for _, a := range all {
		s.quiet32(a, nan, s.vec())
	}
	Label(at.label + "numbers")
	for i, a := range all {
		VMOVUPS(a, at.floats.at(i*s.lanes(4)))
	}
}

func (s isa) prefetchLink(all bundle, at linkSite) {
	const line = 16 // elements
	for i := 0; i < len(all)*s.lanes(4); i += line {
		PREFETCHT0(at.floats.at(i))
	}
}

func (s isa) keepLink(all bundle, at linkSite) {
	zero := bundle{s.zero32()}
	for i, a := range all {
		VANDNPS(a, s.holds(VPCMPEQD, s.read(at.bools.from(i*s.lanes(4)), 1, nil), zero)[0], a)
	}
}

// chain writes an interpreter of links: for twelve registers of elements at a time, and then for four and for one. The
// sequence of its branches is the same in each turn, so the processor predicts them.
func chain(s isa) {
	s.function("chain")
	links, end := integer(Param("links")), integer(Param("count"))
	IMUL3Q(U8(linkSize), end, end)
	ADDQ(links, end)
	first, n := integer(Param("lo")), integer(Param("hi"))
	SUBQ(first, n)
	period, phase := integer(Param("period")), integer(Param("phase"))
	for _, registers := range []int{12, 4, 1} {
		name, unit := fmt.Sprint("of", registers), registers*s.lanes(4)
		repeat(name, n, unit, []stream{{ptr: first, size: 1}}, func([]*mask) {
			s.chainTurn(name, registers, links, end, first, phase)
			wrapped := GP64()
			ADDQ(U32(uint32(unit)), phase)
			MOVQ(phase, wrapped)
			SUBQ(period, wrapped)
			CMPQ(period, phase)
			CMOVQLE(wrapped, phase)
		})
	}
	finish()
}

// chainTurn writes the loop over the links for the elements from first on, which are those from phase on in a cyclic
// operand. Its labels begin with name.
func (s isa) chainTurn(name string, registers int, links, end, first, phase GPVirtual) {
	a := s.build(registers, func(_ int, v VecVirtual) { VXORPS(v, v, v) })
	link, x, code, isScalar := GP64(), stream{ptr: GP64(), size: 4}, GP64(), GP64()
	MOVQ(links, link)
	Label(name + "link")
	CMPQ(link, end)
	JEQ(LabelRef(name + "end"))
	MOVBLZX(Mem{Base: link, Disp: linkOp}, code.As32())
	MOVBLZX(Mem{Base: link, Disp: linkIsScalar}, isScalar.As32())
	MOVQ(Mem{Base: link, Disp: linkPointer}, x.ptr)
	ADDQ(U8(linkSize), link)

	// dispatch writes the jumps to the operations that have a form, and then the code of each.
	dispatch := func(form string, has func(c linkCode) bool, write func(c linkCode, label string)) {
		label := func(op int) string { return fmt.Sprint(name, form, op) }
		for op, c := range s.linkCodes() {
			if has(c) {
				CMPQ(code, U8(op))
				JEQ(LabelRef(label(op)))
			}
		}
		for op, c := range s.linkCodes() {
			if has(c) {
				Label(label(op))
				write(c, label(op))
				JMP(LabelRef(name + "link"))
			}
		}
	}
	TESTQ(isScalar, isScalar)
	JNZ(LabelRef(name + "scalar"))
	floats := stream{ptr: GP64(), size: 4}
	isCyclic, index := GP64(), GP64()
	MOVBLZX(Mem{Base: link, Disp: linkIsCyclic - linkSize}, isCyclic.As32())
	MOVQ(first, index)
	TESTQ(isCyclic, isCyclic)
	CMOVQNE(phase, index)
	LEAQ(Mem{Base: x.ptr, Index: index, Scale: 4}, floats.ptr)
	dispatch("vector", func(linkCode) bool { return true }, func(c linkCode, label string) {
		if c.all != nil {
			bools, bound := stream{ptr: x.ptr, size: 1, far: first}, Mem{Base: link, Disp: linkBound - linkSize}
			c.all(a, linkSite{floats, bools, bound, label})
			return
		}
		for i, v := range a {
			c.each(v, floats.at(i*s.lanes(4)))
		}
	})

	Label(name + "scalar")
	scalar := s.vec()
	VBROADCASTSS(x.mem(), scalar)
	dispatch("scalar", func(c linkCode) bool { return c.each != nil }, func(c linkCode, _ string) {
		for _, v := range a {
			c.each(v, scalar)
		}
	})
	Label(name + "end")
}
