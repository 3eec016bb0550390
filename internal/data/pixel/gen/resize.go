package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

const precision = 22

// resizeRGB computes n pixels from 4·fours neighbours each: two at a time, the colours of the first in the lower half of a register.
func resizeRGB() {
	TEXT("resizeRGB", NOSPLIT, "func(dst, src *byte, first, weights *int32, fours, n int)")
	Pragma("noescape")
	dst, src, first, weights := Load(Param("dst"), GP64()), Load(Param("src"), GP64()), Load(Param("first"), GP64()), Load(Param("weights"), GP64())
	fours, n := Load(Param("fours"), GP64()), Load(Param("n"), GP64())
	pairs := []VecVirtual{YMM(), YMM()}
	for i, order := range pairs {
		VMOVDQU(pair(i), order)
	}
	Label("pixel")
	at, left, sums := GP64(), GP64(), []VecVirtual{YMM(), YMM()}
	MOVLQSX(Mem{Base: first}, at)
	LEAQ(Mem{Base: at, Index: at, Scale: 2}, at)
	ADDQ(src, at)
	MOVQ(fours, left)
	VPXOR(sums[0], sums[0], sums[0])
	VPXOR(sums[1], sums[1], sums[1])
	Label("neighbours")
	pixels := YMM()
	VBROADCASTI128(Mem{Base: at}, pixels)
	for i, sum := range sums {
		v := YMM()
		VPSHUFB(pairs[i], pixels, v)
		VPMULLD(Mem{Base: weights, Disp: 32 * i}, v, v)
		VPADDD(v, sum, sum)
	}
	ADDQ(U8(12), at)
	ADDQ(U8(64), weights)
	DECQ(left)
	JNE(LabelRef("neighbours"))
	sum, upper := sums[0], XMM()
	VPADDD(sums[1], sum, sum)
	VEXTRACTI128(U8(1), sum, upper)
	lower := sum.(Vec).AsX()
	VPADDD(upper, lower, lower)
	VPADDD(all(1<<(precision-1)), sum, sum)
	VPSRAD(U8(precision), lower, lower)
	VPACKSSDW(lower, lower, lower)
	VPACKUSWB(lower, lower, lower)
	VMOVD(lower, Mem{Base: dst})
	ADDQ(U8(3), dst)
	ADDQ(U8(4), first)
	DECQ(n)
	JNE(LabelRef("pixel"))
	finish()
}

// pair returns the shuffle mask that widens two of the first four pixels of a half register to three 32-bit integers and a 0
// each.
func pair(i int) Mem {
	var from []uint32
	for pixel := range uint32(2) {
		at := 3 * (2*uint32(i) + pixel)
		from = append(from, 0x80808000|at, 0x80808000|at+1, 0x80808000|at+2, 0x80808080)
	}
	return words([]string{"pixels01", "pixels23"}[i], from...)
}

// addRows computes the weighted sum of count rows of n bytes, 32 columns at a time. The last 32 are aligned to the end of the
// row.
func addRows() {
	TEXT("addRows", NOSPLIT, "func(dst, src *byte, weights *int32, count, n int)")
	Pragma("noescape")
	dst, src, weights := Load(Param("dst"), GP64()), Load(Param("src"), GP64()), Load(Param("weights"), GP64())
	count, n := Load(Param("count"), GP64()), Load(Param("n"), GP64())
	column, last := GP64(), GP64()
	XORQ(column, column)
	LEAQ(Mem{Base: n, Disp: -32}, last)
	order := YMM()
	VMOVDQU(eights(), order)
	Label("columns")
	at, row := GP64(), GP64()
	LEAQ(Mem{Base: src, Index: column, Scale: 1}, at)
	XORQ(row, row)
	sums := make([]VecVirtual, 4)
	for i := range sums {
		sums[i] = YMM()
		VMOVDQU(all(1<<(precision-1)), sums[i])
	}
	Label("rows")
	weight := YMM()
	VPBROADCASTD(Mem{Base: weights, Index: row, Scale: 4}, weight)
	for i, sum := range sums {
		v := YMM()
		VPMOVZXBD(Mem{Base: at, Disp: 8 * i}, v)
		VPMULLD(weight, v, v)
		VPADDD(v, sum, sum)
	}
	ADDQ(n, at)
	INCQ(row)
	CMPQ(row, count)
	JNE(LabelRef("rows"))
	for _, sum := range sums {
		VPSRAD(U8(precision), sum, sum)
	}
	VPACKSSDW(sums[1], sums[0], sums[0])
	VPACKSSDW(sums[3], sums[2], sums[2])
	VPACKUSWB(sums[2], sums[0], sums[0])
	VPERMD(sums[0], order, sums[0])
	VMOVDQU(sums[0], Mem{Base: dst, Index: column, Scale: 1})
	CMPQ(column, last)
	JEQ(LabelRef("end"))
	ADDQ(U8(32), column)
	CMPQ(column, last)
	CMOVQGT(last, column)
	JMP(LabelRef("columns"))
	Label("end")
	finish()
}

// eights returns the permutation that restores the order of 4-byte groups after packing, which interleaves register halves.
func eights() Mem { return words("eights", 0, 4, 1, 5, 2, 6, 3, 7) }
