package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// squareLanes adds the squares of x to eight lanes of float64.
func squareLanes(s isa) {
	s.function("squareLanes")
	x := open("x", 4)
	n := Load(Param("x").Len(), GP64()).(GPVirtual)
	unit := s.lanes(8)
	var sums []VecVirtual
	for i := range 8 / unit {
		sums = append(sums, s.vec())
		VMOVUPD(address(Param("l").Index(i*unit)), sums[i])
	}
	repeat("loop", n, 8, []stream{x}, func([]*mask) {
		for i, v := range sums {
			d := s.vec()
			VCVTPS2PD(x.at(i*unit), d)
			VMULPD(d, d, d)
			VADDPD(d, v, v)
		}
	})
	for i, v := range sums {
		VMOVUPD(v, address(ReturnIndex(0).Index(i*unit)))
	}
	finish()
}
