package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// takeGreater writes a step of a running maximum m that keeps NaN: where m is a number and v is not at most m, it replaces the
// second register of each pair by the first.
func (s isa) takeGreater(m, v VecVirtual, pairs ...[2]VecVirtual) {
	if s.wide {
		known, take := K(), K()
		VCMPPS(ordered, m, m, known)
		VCMPPS(notLE, m, v, known, take)
		for _, p := range pairs {
			VMOVAPS(p[0], take, p[1])
		}
		return
	}
	known, take := s.vec(), s.vec()
	VCMPPS(ordered, m, m, known)
	VCMPPS(notLE, m, v, take)
	VANDPS(known, take, take)
	for _, p := range pairs {
		VBLENDVPS(take, p[0], p[1], p[1])
	}
}

func maximum(s isa) {
	s.binary("maximum", func(m, v VecVirtual) VecVirtual {
		s.takeGreater(m, v, [2]VecVirtual{v, m})
		return m
	})
}

func maximumGrad(s isa) {
	e := s.elements("maximumGrad")
	e.holdNaN()
	e.each("m", func() {
		d, v, top := e.read("dm"), e.read("x"), e.read("m")
		e.quiet(d)
		mine, others := s.vec(), s.vec()
		if s.wide {
			take, unknown := K(), K()
			VCMPPS(unordered, v, v, unknown)
			VCMPPS(equal, top, v, take)
			KORW(unknown, take, take)
			VMOVAPS_Z(d, take, mine)
			KNOTW(take, take)
			VMOVAPS_Z(d, take, others)
		} else {
			VCMPPS(unordered, v, v, mine)
			VCMPPS(equal, top, v, others)
			VORPS(mine, others, others)
			VANDPS(others, d, mine)
			VANDNPS(d, others, others)
		}
		e.write(mine, "dx")
		e.write(others, "dm")
	})
}
