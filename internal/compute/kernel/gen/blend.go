package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
)

func blend(s isa) {
	s.function("blend")
	dst, x, y := open("dst", 4), open("x", 4), open("y", 4)
	p, q, nan, t := s.vec(), s.vec(), all32bits(s.vec(), nan32), s.vec()
	VBROADCASTSS(address(Param("p")), p)
	VBROADCASTSS(address(Param("q")), q)
	walk("x", s.lanes(4), []stream{dst, x, y}, s.narrow, func(k []*mask) {
		v, w := s.get(x, s.vec(), pick(k, 0)), s.get(y, s.vec(), pick(k, 0))
		VMULPS(p, v, v)
		VMULPS(q, w, w)
		VADDPS(w, v, v)
		s.quiet32(v, nan, t)
		s.store(v, dst.mem(), pick(k, 0), 4)
	})
	finish()
}

// byNumber writes a function of x and a number, the parameter called by. op is given the number, x, and where the result goes.
func byNumber(s isa, name, by string, op func(...Op)) {
	s.function(name)
	dst, x := open("dst", 4), open("x", 4)
	number, nan, t := s.vec(), all32bits(s.vec(), nan32), s.vec()
	VBROADCASTSS(address(Param(by)), number)
	walk("x", s.lanes(4), []stream{dst, x}, s.narrow, func(k []*mask) {
		v := s.get(x, s.vec(), pick(k, 0))
		op(number, v, v)
		s.quiet32(v, nan, t)
		s.store(v, dst.mem(), pick(k, 0), 4)
	})
	finish()
}
