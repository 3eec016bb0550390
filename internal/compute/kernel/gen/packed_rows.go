package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// The layout of kernel.PackedRow, in bytes.
const (
	packedRowAt    = 0
	packedOffsetAt = 4
	packedShiftAt  = 8
	packedRowBytes = 12
)

// addNibbleRows writes the addition of rows of 4-bit integers. There is at least one row, and its width is a multiple
// of 4.
func addNibbleRows(s isa) {
	s.function("addNibbleRows")
	table, packed, rows := open("table", 8), open("packed", 1), open("rows", 1)
	count, first, width := length("rows"), integer(Param("first")), integer(Param("width"))

	// Multiplying a word by lane j moves its nibble j to the top.
	toTop := YMM()
	factors := []uint64{1<<28 | 1<<24<<32, 1<<20 | 1<<16<<32, 1<<12 | 1<<8<<32, 1<<4 | 1<<32}
	VMOVDQU(s.row("nibblesToTop", factors), toTop)

	Label("row")
	sums, words, exponent, left := GP64(), GP64(), GP64(), GP64()
	MOVL(rows.at(packedRowAt), sums.As32())
	SUBL(first.As32(), sums.As32())
	IMULQ(width, sums)
	LEAQ(Mem{Base: table.ptr, Index: sums, Scale: 8}, sums)
	MOVL(rows.at(packedOffsetAt), words.As32())
	ADDQ(packed.ptr, words)

	const bias = 1023 // of the exponent of a float64
	MOVBLZX(rows.at(packedShiftAt), exponent.As32())
	ADDQ(U32(bias), exponent)
	SHLQ(U8(52), exponent)
	low, unit := XMM(), s.vec()
	VMOVQ(exponent, low)
	VPBROADCASTQ(low, unit)

	decodeWord := func() VecVirtual {
		values := YMM()
		VPBROADCASTD(Mem{Base: words}, values)
		VPMULLD(toTop, values, values)
		VPSRAD(U8(28), values, values)
		VCVTDQ2PS(values, values)
		return values
	}
	add := func(values Register, offset int) {
		at, x := Mem{Base: sums, Disp: offset}, ofSize(2*values.Size())
		VCVTPS2PD(values, x)
		VMULPD(lowPart(unit, x.Size()), x, x)
		VADDPD(at, x, x)
		VMOVUPD(x, at)
	}
	MOVQ(width, left)
	repeat("word", left, 8, []stream{{ptr: sums, size: 8}}, func([]*mask) {
		values := decodeWord()
		ADDQ(U8(4), words)
		if s.wide {
			add(values, 0)
			return
		}
		upper := XMM()
		VEXTRACTF128(U8(1), values, upper)
		add(values.AsX(), 0)
		add(upper, 32)
	})
	rest(left, func(GPVirtual) []*mask { return nil }, func([]*mask) { add(decodeWord().AsX(), 0) })

	ADDQ(U8(packedRowBytes), rows.ptr)
	DECQ(count)
	JNZ(LabelRef("row"))
	finish()
}
