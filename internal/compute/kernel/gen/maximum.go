package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

func maximum(s isa) {
	two(s, "maximum", "dst", "x", "y", func(m, v VecVirtual) VecVirtual {
		if s.wide {
			known, take := K(), K()
			VCMPPS(ordered, m, m, known)
			VCMPPS(notLE, m, v, known, take)
			VMOVAPS(v, take, m)
			return m
		}
		known, take := s.vec(), s.vec()
		VCMPPS(ordered, m, m, known)
		VCMPPS(notLE, m, v, take)
		VANDPS(known, take, take)
		VBLENDVPS(take, v, m, m)
		return m
	})
}

func maximumGrad(s isa) {
	s.function("maximumGrad")
	dx, dm, x, m := open("dx", 4), open("dm", 4), open("x", 4), open("m", 4)
	nan, t := all32bits(s.vec(), nan32), s.vec()
	walk("m", s.lanes(4), []stream{dx, dm, x, m}, s.narrow, func(k []*mask) {
		d, v, top := s.get(dm, s.vec(), pick(k, 0)), s.get(x, s.vec(), pick(k, 0)), s.get(m, s.vec(), pick(k, 0))
		s.quiet32(d, nan, t)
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
		s.store(mine, dx.mem(), pick(k, 0), 4)
		s.store(others, dm.mem(), pick(k, 0), 4)
	})
	finish()
}
