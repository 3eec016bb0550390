package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// intoLanes writes a function that adds terms of x to the 64 bytes of lanes l, of the given size each, and returns these.
func intoLanes(s isa, name string, size int, add func(x Mem, sum VecVirtual)) {
	s.function(name)
	x, n, unit := open("x", 4), length("x"), s.lanes(size)
	sums := make([]VecVirtual, 64/size/unit)
	for i := range sums {
		sums[i] = s.vec()
		s.load(address(Param("l").Index(i*unit)), sums[i], nil, size)
	}
	repeat("loop", n, 64/size, []stream{x}, func([]*mask) {
		for i, v := range sums {
			add(x.at(i*unit), v)
		}
	})
	for i, v := range sums {
		s.store(v, address(ReturnIndex(0).Index(i*unit)), nil, size)
	}
	finish()
}

// addSquare adds the squares of float32 to float64.
func (s isa) addSquare(x Mem, sum VecVirtual) {
	d := s.vec()
	VCVTPS2PD(x, d)
	VMULPD(d, d, d)
	VADDPD(d, sum, sum)
}

// maxKey returns the greatest of x, of which there are whole sixteens, as integers
// that are ordered as the numbers are, with -0 below +0 and NaN above all.
func maxKey(s isa) {
	s.function("maxKey")
	x := open("x", 4)
	n := length("x")
	nan, t := all32bits(s.vec(), nan32), s.vec()
	abs := all32bits(s.vec(), 0x7fffffff)
	var top []VecVirtual
	for range 16 / s.lanes(4) {
		top = append(top, all32bits(s.vec(), 0x80000000))
	}
	repeat("loop", n, 16, []stream{x}, func([]*mask) {
		for i, m := range top {
			v, sign := s.vec(), s.vec()
			VMOVUPS(x.at(i*s.lanes(4)), v)
			s.quiet32(v, nan, t)
			VPSRAD(U8(31), v, sign)
			VANDPS(abs, sign, sign)
			VXORPS(sign, v, v)
			VPMAXSD(v, m, m)
		}
	})
	for _, m := range top[1:] {
		VPMAXSD(m, top[0], top[0])
	}
	s.result(0, top[0], 4, VPMAXSD)
	finish()
}

// maxOfBits returns the greatest of the elements' bits, and those of +0, as unsigned integers, after join with all bits but the sign.
func maxOfBits(s isa, name string, join func(ops ...Op)) {
	s.function(name)
	x := open("x", 4)
	most, m := all32bits(s.vec(), math.MaxInt32), s.vec()
	VXORPS(m, m, m)
	join(most, m, m)
	walk("x", s.lanes(4), []stream{x}, s.narrow, func(k []*mask) {
		v := s.vec()
		s.load(x.mem(), v, pick(k, 0), 4)
		join(most, v, v)
		VPMAXUD(v, m, m)
	})
	s.result(0, m, 4, VPMAXUD)
	finish()
}

// fold joins the lanes of v into its first by an instruction, for elements of 4 or 8 bytes.
func (s isa) fold(v VecVirtual, size int, op func(...Op)) VecVirtual {
	join := func(from, into VecVirtual) { op(from, into, into) }
	if v.Size() == 64 {
		upper := YMM()
		VEXTRACTI64X4(U8(1), v, upper)
		join(upper, v.(Vec).AsY().(VecVirtual))
	}
	upper, low := XMM(), v.(Vec).AsX().(VecVirtual)
	if v.Size() >= 32 {
		VEXTRACTI128(U8(1), v.(Vec).AsY(), upper)
		join(upper, low)
	}
	for _, order := range []uint8{0x4e, 0xb1}[:8/size] { // swap halves, swap neighbours
		VPSHUFD(U8(order), low, upper)
		join(upper, low)
	}
	return low
}

// result folds v, and returns the result as result i of the function: an integer of the given size in bytes.
func (s isa) result(i int, v VecVirtual, size int, join func(...Op)) {
	r, move := GP32(), VMOVD
	if size == 8 {
		r, move = GP64(), VMOVQ
	}
	move(s.fold(v, size, join), r)
	Store(r, ReturnIndex(i))
}
