package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// inverseDCT transforms all rows at once, a register for each column, and then all columns.
func inverseDCT() {
	TEXT("inverseDCT", NOSPLIT, "func(dst *byte, stride int, b *int32)")
	Pragma("noescape")
	dst, stride, b := Load(Param("dst"), GP64()), Load(Param("stride"), GP64()), Load(Param("b"), GP64())

	x := make([]VecVirtual, 8)
	for i := range x {
		x[i] = YMM()
		VMOVDQU(Mem{Base: b, Disp: 32 * i}, x[i])
	}
	x = transform(x, step{
		begin: func(x0, x4 VecVirtual) (VecVirtual, VecVirtual) {
			VPSLLD(U8(17), x0, x0)
			VPSLLD(U8(17), x4, x4)
			return add(x0, x4), sub(x0, x4)
		},
		cos6: 70936, sin6: 171254, half: 181, odd: 7, rest: 2,
	})
	transpose(x)
	x = transform(x, step{
		begin: func(x0, x4 VecVirtual) (VecVirtual, VecVirtual) {
			VPADDD(all(1<<19), x0, x0)
			sum, difference := add(x0, x4), sub(x0, x4)
			VPSRAD(U8(2), sum, sum)
			VPSRAD(U8(2), difference, difference)
			return sum, difference
		},
		shift: 13, cos6: 1108, sin6: 2676, half: 11585, rest: 14,
	})
	for _, v := range x {
		VPSRAD(U8(18), v, v)
	}

	// Eight registers of 8 values become four of 16 bytes, two rows each.
	for i := 0; i < 8; i += 4 {
		VPACKSSDW(x[i+1], x[i], x[i])
		VPACKSSDW(x[i+3], x[i+2], x[i+2])
		VPACKSSWB(x[i+2], x[i], x[i])
		VPXOR(all(-0x7f7f7f80), x[i], x[i]) // adds 128
		upper, rows := XMM(), XMM()
		VEXTRACTI128(U8(1), x[i], upper)
		lower := x[i].(Vec).AsX()
		VPUNPCKLDQ(upper, lower, rows)
		put(rows, dst, stride)
		VPUNPCKHDQ(upper, lower, rows)
		put(rows, dst, stride)
	}
	finish()
}

// put stores two rows of 8 bytes.
func put(rows VecVirtual, dst, stride Register) {
	VMOVQ(rows, Mem{Base: dst})
	VPEXTRQ(U8(1), rows, Mem{Base: dst, Index: stride, Scale: 1})
	LEAQ(Mem{Base: dst, Index: stride, Scale: 2}, dst)
}

// step holds the parameters in which the row and column transforms differ.
type step struct {
	begin      func(x0, x4 VecVirtual) (sum, difference VecVirtual)
	shift      uint8 // to the right, before multiplications
	cos6, sin6 int32
	half       int32 // 1/√2
	odd        uint8 // to the left, for x1 and x7
	rest       uint8 // to the right, before the last rotations
}

// transform is transformRow, or transformColumn, for 8 of them.
func transform(x []VecVirtual, s step) []VecVirtual {
	right := func(v VecVirtual, n uint8) {
		if n > 0 {
			VPSRAD(U8(n), v, v)
		}
	}
	x0, x1 := s.begin(x[0], x[4])
	right(x[2], s.shift)
	right(x[6], s.shift)
	x2, x3 := rotate(x[2], x[6], s.cos6, -s.sin6)
	x1, x2 = add(x1, x2), sub(x1, x2)
	x0, x3 = add(x0, x3), sub(x0, x3)

	if s.odd > 0 {
		VPSLLD(U8(s.odd), x[1], x[1])
		VPSLLD(U8(s.odd), x[7], x[7])
	}
	x7, x4 := add(x[1], x[7]), sub(x[1], x[7])
	x5, x6 := x[3], x[5]
	for _, v := range []VecVirtual{x5, x6} {
		right(v, s.shift)
		VPMULLD(all(s.half), v, v)
	}
	x7, x5 = add(x7, x5), sub(x7, x5)
	x4, x6 = add(x4, x6), sub(x4, x6)
	for _, v := range []VecVirtual{x4, x5, x6, x7} {
		right(v, s.rest)
	}
	x4, x7 = rotate(x4, x7, 3406, -2276)
	x5, x6 = rotate(x5, x6, 4017, -799)
	return []VecVirtual{add(x0, x7), add(x1, x6), add(x2, x5), add(x3, x4), sub(x3, x4), sub(x2, x5), sub(x1, x6), sub(x0, x7)}
}

func rotate(x, y VecVirtual, cos, sin int32) (VecVirtual, VecVirtual) {
	sum := add(x, y)
	VPMULLD(all(cos), sum, sum)
	VPMULLD(all(sin-cos), y, y)
	VPMULLD(all(cos+sin), x, x)
	return add(sum, y), sub(sum, x)
}

// transpose transposes an 8×8 block.
func transpose(x []VecVirtual) {
	pairs := func(i, j int, low, high func(...Op)) {
		t := YMM()
		low(x[j], x[i], t)
		high(x[j], x[i], x[j])
		x[i] = t
	}
	for i := 0; i < 8; i += 2 {
		pairs(i, i+1, func(o ...Op) { VPUNPCKLDQ(o[0], o[1], o[2]) }, func(o ...Op) { VPUNPCKHDQ(o[0], o[1], o[2]) })
	}
	// x[0] has 0 and 1 of rows 0 and 1, x[1] has 2 and 3 of them, and so on.
	for i := 0; i < 8; i += 4 {
		for j := range 2 {
			pairs(i+j, i+2+j, func(o ...Op) { VPUNPCKLQDQ(o[0], o[1], o[2]) }, func(o ...Op) { VPUNPCKHQDQ(o[0], o[1], o[2]) })
		}
	}
	// x[0], x[2], x[1], x[3] have columns 0, 1, 2, 3 and, in their upper halves, 4 to 7 of rows 0 to 3; x[4] to x[7] of rows 4 to 7.
	for i := range 4 {
		pairs(i, i+4, func(o ...Op) { VPERM2I128(U8(0x20), o[0], o[1], o[2]) }, func(o ...Op) { VPERM2I128(U8(0x31), o[0], o[1], o[2]) })
	}
	x[1], x[2] = x[2], x[1]
	x[5], x[6] = x[6], x[5]
}
