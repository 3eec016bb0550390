package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// The constants of kernel/gate.go and fmath/exp32.go.
const (
	gateMagic     = fmath.ExpMagic32
	gateLog2e     = fmath.Log2e32
	gateLn2Hi     = fmath.Ln2Hi32
	gateLn2Lo     = fmath.Ln2Lo32
	sigmoidLimit  = 87
	gateTanhLimit = 10
	signBit32     = 1 << 31
)

// gates replaces each x by its sigmoid and each y by its hyperbolic tangent, all in
// turns, as kernel/gate.go does.
func (s isa) gates(x, y []VecVirtual) { s.rawGates(x, y, s.quieten) }

// rawGates is gates with any bits for a NaN. It calls end with each result.
func (s isa) rawGates(x, y []VecVirtual, end func(VecVirtual)) {
	keep, signs := make([]Register, len(x)), make([]VecVirtual, len(y))
	for i, v := range x {
		keep[i] = s.notBelow(v, s.all32(-sigmoidLimit))
		VMINPS(v, s.all32(sigmoidLimit), v)
		VXORPS(all32bits(s.vec(), signBit32), v, v)
	}
	for i, v := range y {
		sign := all32bits(s.vec(), signBit32)
		a := s.vec()
		VANDNPS(v, sign, a)
		VANDPS(v, sign, sign)
		VMINPS(a, s.all32(gateTanhLimit), a)
		VADDPS(a, a, v)
		signs[i] = sign
	}
	q, two := s.gateParts(append(append([]VecVirtual(nil), x...), y...))
	for i, v := range x {
		one := s.ones()
		VFMADD213PS(one, two[i], q[i])
		VADDPS(two[i], q[i], q[i])
		s.quotient(one, q[i], v, keep[i])
		end(v)
	}
	for i, v := range y {
		s.tanhOf(q[len(x)+i], two[len(x)+i], v)
		VORPS(signs[i], v, v)
		end(v)
	}
}

// tanhOf sets y to tanh, computed from q and two.
func (s isa) tanhOf(q, two, y VecVirtual) {
	one := s.ones()
	VSUBPS(one, two, y)
	VFMADD213PS(y, two, q)
	VADDPS(s.all32(2), q, y)
	VDIVPS(y, q, y)
	half := two
	VMULPS(s.all32(0.5), q, half)
	const less = U8(1)
	if s.wide {
		k := K()
		VCMPPS(less, one, q, k)
		VFNMADD213PS(half, half, k, y)
		return
	}
	VCMPPS(less, one, q, q)
	VFNMADD231PS(y, half, half)
	VBLENDVPS(q, half, y, y)
}

// notBelow returns a mask of the lanes in which x is not less than limit.
func (s isa) notBelow(x, limit VecVirtual) Register {
	if s.wide {
		k := K()
		VCMPPS(notLess, limit, x, k)
		return k
	}
	VCMPPS(notLess, limit, x, limit)
	return limit
}

// quotient sets y to a/b in the lanes of a mask, and to +0 elsewhere.
func (s isa) quotient(a, b, y VecVirtual, keep Register) {
	if s.wide {
		VDIVPS_Z(b, a, keep, y)
		return
	}
	VDIVPS(b, a, y)
	VANDPS(keep, y, y)
}

// gateParts returns q and two with e^x = two*(q+1) for each x, which it overwrites.
func (s isa) gateParts(x []VecVirtual) (q, two []VecVirtual) {
	for _, r := range x {
		magic, k := s.all32(gateMagic), s.vec()
		t := s.all32(gateMagic)
		VFMADD231PS(s.all32(gateLog2e), r, t)
		VSUBPS(magic, t, k)
		VPSLLD(U8(23), t, t)
		VFNMADD231PS(s.all32(gateLn2Hi), k, r)
		VFNMADD231PS(s.all32(gateLn2Lo), k, r)
		q, two = append(q, s.all32(fmath.ExpCoeff32[0])), append(two, t)
	}
	for _, c := range fmath.ExpCoeff32[1:] {
		next := s.all32(c)
		for i, p := range q {
			VFMADD213PS(next, x[i], p)
		}
	}
	for i, p := range q {
		VMULPS(x[i], p, p)
		VFMADD213PS(x[i], x[i], p)
	}
	return q, two
}
