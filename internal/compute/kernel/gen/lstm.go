package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// get loads float32 into a new register of that kind.
func (s isa) get(x stream, v VecVirtual, k *mask) VecVirtual {
	s.load(x.mem(), v, k, 4)
	return v
}

// lstmForward takes the four functions in turns, or two and two where registers are
// few.
func lstmForward(s isa) {
	e := s.elements("lstmForward")
	e.each("c", func() {
		in, cand := e.read("i"), e.read("g")
		var forget, out VecVirtual
		if s.wide {
			forget, out = e.read("f"), e.read("o")
			s.gates([]VecVirtual{in, forget, out}, []VecVirtual{cand})
		} else {
			s.gates([]VecVirtual{in}, []VecVirtual{cand})
		}
		e.write(in, "i")
		e.write(cand, "g")
		VMULPS(cand, in, in)
		if !s.wide {
			forget, out = e.read("f"), e.read("o")
			s.gates([]VecVirtual{forget, out}, nil)
		}
		e.write(forget, "f")
		e.write(out, "o")
		VMULPS(e.read("c"), forget, forget)
		VADDPS(in, forget, forget)
		e.write(e.quiet(forget), "next")
		s.gates(nil, []VecVirtual{forget})
		e.write(forget, "squashed")
		VMULPS(forget, out, out)
		e.write(e.quiet(out), "h")
	})
}

// cell writes instructions on the way back through a step, on vectors of float32.
type cell struct {
	*elements
	one, tiny VecVirtual
}

func (s isa) cell(function string) cell {
	c := cell{s.elements(function), s.ones(), all32bits(s.vec(), tinyBits)}
	c.holdNaN()
	return c
}

// put stores x, with +0 for tiny numbers.
func (c cell) put(x VecVirtual, name string) {
	c.flush32(x, c.tiny, c.t)
	c.write(c.quiet(x), name)
}

// product returns x*y.
func (c cell) product(x, y VecVirtual) VecVirtual {
	z := c.vec()
	VMULPS(y, x, z)
	return z
}

// rest returns 1-x.
func (c cell) rest(x VecVirtual) VecVirtual {
	z := c.vec()
	VSUBPS(x, c.one, z)
	return z
}

// throughSigmoid replaces d by (d*y)*(1-y), throughTanh by d*(1-y*y).
func (c cell) throughSigmoid(d, y VecVirtual) {
	VMULPS(y, d, d)
	VMULPS(c.rest(y), d, d)
}

func (c cell) throughTanh(d, y VecVirtual) { VMULPS(c.rest(c.product(y, y)), d, d) }

func lstmBackward(s isa) {
	w := s.cell("lstmBackward")
	w.each("c", func() {
		d, out, tc := w.read("dh"), w.read("o"), w.read("squashed")
		dout := w.product(d, tc)
		VMULPS(out, d, d)
		w.throughTanh(d, tc)
		w.throughSigmoid(dout, out)
		w.put(dout, "o")
		VADDPS(d, w.read("dc"), d)

		gi, gg := w.read("i"), w.read("g")
		di, dg := w.product(d, gg), w.product(d, gi)
		w.throughSigmoid(di, gi)
		w.put(di, "i")
		w.throughTanh(dg, gg)
		w.put(dg, "g")

		forget := w.read("f")
		df := w.product(d, w.read("c"))
		w.throughSigmoid(df, forget)
		w.put(df, "f")
		VMULPS(forget, d, d)
		w.put(d, "dc")
	})
}

func gruForward(s isa) {
	e := s.elements("gruForward")
	e.each("h", func() {
		keep, reset := e.read("z"), e.read("r")
		s.gates([]VecVirtual{keep, reset}, nil)
		e.write(keep, "z")
		e.write(reset, "r")
		VMULPS(e.read("b"), reset, reset)
		VADDPS(e.read("g"), reset, reset)
		s.gates(nil, []VecVirtual{reset})
		e.write(reset, "g")
		grown := s.ones()
		VSUBPS(keep, grown, grown)
		VMULPS(reset, grown, grown)
		VMULPS(e.read("h"), keep, keep)
		VADDPS(grown, keep, keep)
		e.write(e.quiet(keep), "next")
	})
}

func gruBackward(s isa) {
	w := s.cell("gruBackward")
	w.each("h", func() {
		d, keep, cand := w.read("dh"), w.read("z"), w.read("g")
		dcand := w.product(d, w.rest(keep))
		w.throughTanh(dcand, cand)
		dz := w.read("h")
		VSUBPS(cand, dz, dz)
		VMULPS(d, dz, dz)
		w.throughSigmoid(dz, keep)
		w.put(dz, "z")
		VMULPS(keep, d, d)
		w.put(d, "dh")

		reset := w.read("r")
		dr := w.product(dcand, w.read("b"))
		w.throughSigmoid(dr, reset)
		w.put(dr, "r")
		VMULPS(dcand, reset, reset)
		w.put(reset, "b")
		w.put(dcand, "g")
	})
}
