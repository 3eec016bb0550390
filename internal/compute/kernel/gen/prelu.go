package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

func prelu(s isa) {
	two(s, "prelu", "dst", "x", "slope", func(x, slope VecVirtual) VecVirtual {
		VMULPS(slope, x, slope)
		s.wherePositive(x, x, slope)
		return slope
	})
}

func preluGrad(s isa) {
	s.function("preluGrad")
	dx, dy, x, slope := open("dx", 4), open("dy", 4), open("x", 4), open("slope", 4)
	nan, t := all32bits(s.vec(), nan32), s.vec()
	walk("x", s.lanes(4), []stream{dx, dy, x, slope}, s.narrow, func(k []*mask) {
		d, low := s.get(dy, s.vec(), pick(k, 0)), s.get(slope, s.vec(), pick(k, 0))
		VMULPS(low, d, low)
		s.wherePositive(s.get(x, s.vec(), pick(k, 0)), d, low)
		s.quiet32(low, nan, t)
		s.store(low, dx.mem(), pick(k, 0), 4)
	})
	finish()
}

// preluSlope adds +0 where x is positive, as the portable code does: that turns -0 into +0.
func preluSlope(s isa) {
	s.function("preluSlope")
	sum, dy, x := open("sum", 4), open("dy", 4), open("x", 4)
	nan, t := all32bits(s.vec(), nan32), s.vec()
	walk("x", s.lanes(4), []stream{sum, dy, x}, s.narrow, func(k []*mask) {
		d, v := s.get(dy, s.vec(), pick(k, 0)), s.get(x, s.vec(), pick(k, 0))
		VMULPS(v, d, d)
		s.wherePositive(v, s.zero(), d)
		VADDPS(s.get(sum, s.vec(), pick(k, 0)), d, d)
		s.quiet32(d, nan, t)
		s.store(d, sum.mem(), pick(k, 0), 4)
	})
	finish()
}
