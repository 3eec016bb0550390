package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// The constants of kernel/gelu_tanh.go.
const (
	geluTanhLinear = 1.5957691216057308
	geluTanhCubic  = geluTanhLinear * 0.044715
	geluTanhLimit  = 11
)

// cubics returns x·(linear + x²·cubic) for each x.
func (s isa) cubics(x []VecVirtual, linear, cubic float64) []VecVirtual {
	u := make([]VecVirtual, len(x))
	for i, v := range x {
		u[i] = s.vec()
		VMULPD(v, v, u[i])
		VMULPD(all64(s.vec(), cubic), u[i], u[i])
		VADDPD(all64(s.vec(), linear), u[i], u[i])
		VMULPD(v, u[i], u[i])
	}
	return u
}

// geluTanhDivisors returns 1 + e^-u for each x.
func geluTanhDivisors(s isa, x []VecVirtual) []VecVirtual {
	q, two := expm1Parts(s, s.cubics(x, -geluTanhLinear, -geluTanhCubic))
	for i := range x {
		VMULPD(two[i], q[i], q[i])
		VADDPD(two[i], q[i], q[i])
		VADDPD(all64(s.vec(), 1), q[i], q[i])
	}
	return q
}

func geluTanh64(s isa, x []VecVirtual) {
	v := s.copies(x)
	s.clamp(v, geluTanhLimit)
	for i, divisor := range geluTanhDivisors(s, v) {
		s.where64(greater, x[i], s.zero(), x[i], v[i])
		VDIVPD(divisor, v[i], x[i])
	}
}

func geluTanhGrad64(s isa, x []VecVirtual) {
	s.clamp(x, geluTanhLimit)
	for i, gate := range geluTanhDivisors(s, x) {
		slope, one, rest := s.cubics(x[i:i+1], geluTanhLinear, 3*geluTanhCubic)[0], all64(s.vec(), 1), s.vec()
		VDIVPD(gate, one, gate)
		VSUBPD(gate, one, rest)
		VMULPD(rest, slope, x[i])
		VADDPD(one, x[i], x[i])
		VMULPD(gate, x[i], x[i])
	}
}
