package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// ofSigmoid writes a function whose first slice is f of the elements of x, at least -sigmoidLimit, and of their sigmoid. f leaves its
// result in x. A sigmoid is one long chain of operations, so a turn computes several.
func (s isa) ofSigmoid(function string, f func(e *elements, x, sigmoid VecVirtual)) {
	const together = 3
	e, n, lanes := s.elements(function), length("x"), s.lanes(4)
	turn := func(registers int) func(k []*mask) {
		return func(k []*mask) {
			e.k = pick(k, 0)
			sigmoids := make([]VecVirtual, registers)
			for i := range sigmoids {
				e.skip = i * lanes
				sigmoids[i] = e.read("x")
			}
			s.rawGates(sigmoids, nil, func(VecVirtual) {})
			for i, sigmoid := range sigmoids {
				e.skip = i * lanes
				x := e.read("x")
				VMAXPS(x, s.all32(-sigmoidLimit), x)
				f(e, x, sigmoid)
				e.write(e.quiet(x), e.names[0])
			}
		}
	}
	repeat("several", n, together*lanes, e.streams, turn(together))
	repeat("loop", n, lanes, e.streams, turn(1))
	rest(n, s.narrow, turn(1))
	finish()
}

func swish32(s isa) {
	s.ofSigmoid("swish32", func(_ *elements, x, sigmoid VecVirtual) { VMULPS(sigmoid, x, x) })
}

func swish32Grad(s isa) {
	s.ofSigmoid("swish32Grad", func(e *elements, x, sigmoid VecVirtual) {
		one, complement := s.ones(), s.vec()
		VMINPS(x, s.all32(sigmoidLimit), x)
		VSUBPS(sigmoid, one, complement)
		VFMADD213PS(one, complement, x)
		VMULPS(sigmoid, x, x)
		VMULPS(e.read("dy"), x, x)
	})
}
