package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// These kernels read a strip of unpacked blocks, which is the same for all formats: see blocks_tile.go in package kernel.

const (
	runLen, tileLen              = 16, 256 // as in package kernel
	scaleRow, offsetRow, runRows = 4, 5, 6

	// topByte is the factor by which a code grows when it becomes the highest byte of a word, which takes only one instruction.
	topByte = 1 << 24
)

func (s isa) runBytes() int { return runRows * 2 * s.lanes(1) }

// unpacked returns the address of one of the two vectors of a row of a run. Further vectors are in the following strips.
func (s isa) unpacked(strip GPVirtual, run, row, vector int) Mem {
	run += vector / 2 * tileLen / runLen
	return Mem{Base: strip, Disp: run*s.runBytes() + (2*row+vector%2)*s.lanes(1)}
}

// selectByte returns the operand of VPSHUFB that makes byte i of each word its highest byte, and clears the others.
func selectByte(i int) Mem {
	return vectorConstant(func(lane int) uint32 { return uint32(lane%4*4+i)<<24 | 0x808080 })
}

// byteOnTop returns a signed byte of each word, times topByte, as float32. selector is from selectByte.
func (s isa) byteOnTop(w VecVirtual, selector Op) VecVirtual {
	v := s.vec()
	VPSHUFB(selector, w, v)
	VCVTDQ2PS(v, v)
	return v
}

// decodeSteps writes a loop over the runs of a strip. It calls use with each vector of decoded elements: for element i of the current
// word of codes, and for both vectors of the strip. afterWord follows each word, and afterRun each run. If registers are scarce, the
// constants are read from memory each time.
func (s isa) decodeSteps(name string, scarce bool, use func(i int, elements [2]VecVirtual), afterWord, afterRun func()) {
	held := func(m Mem) Op {
		if scarce {
			return m
		}
		v := s.vec()
		VMOVUPS(m, v)
		return v
	}
	var selectors [4]Op
	for i := range selectors {
		selectors[i] = held(selectByte(i))
	}
	strip, runs := integer(Param("strip")), integer(Param("runs"))
	Label(name + "run")
	var scales [2]VecVirtual
	var offsets [2]Op
	for v := range 2 {
		scales[v], offsets[v] = s.all32(1.0/topByte), held(s.unpacked(strip, 0, offsetRow, v))
		VMULPS(s.unpacked(strip, 0, scaleRow, v), scales[v], scales[v])
	}
	codes, end := GP64(), GP64()
	MOVQ(strip, codes)
	LEAQ(s.unpacked(strip, 0, scaleRow, 0), end)
	Label(name + "word")
	var words, elements [2]VecVirtual
	for i, selector := range selectors {
		for v := range 2 {
			if i == 0 || scarce {
				words[v] = s.vec()
				VMOVUPS(s.unpacked(codes, 0, 0, v), words[v])
			}
			elements[v] = s.byteOnTop(words[v], selector)
			VFMADD213PS(offsets[v], scales[v], elements[v])
		}
		use(i, elements)
	}
	afterWord()
	ADDQ(U32(uint32(2*s.lanes(1))), codes)
	CMPQ(codes, end)
	JNE(LabelRef(name + "word"))
	afterRun()
	ADDQ(U32(uint32(s.runBytes())), strip)
	DECQ(runs)
	JNZ(LabelRef(name + "run"))
}

func stripAsColumns(s isa) {
	s.function("stripAsColumns")
	dst, stride := integer(Param("dst")), inBytes(Param("stride"))
	s.decodeSteps("", false, func(_ int, elements [2]VecVirtual) {
		for v, x := range elements {
			VMOVUPS(x, Mem{Base: dst, Disp: v * s.lanes(1)})
		}
		ADDQ(stride, dst)
	}, func() {}, func() {})
	finish()
}

// stripAsRows transposes the codes back, so that the 16 codes of each row are consecutive in the function's frame.
func stripAsRows(s isa) {
	s.function("stripAsRows")
	frame, turned := AllocLocal(5*s.lanes(1)), GP64()
	LEAQ(frame.Offset(s.lanes(1)-1), turned)
	ANDQ(I8(int8(-s.lanes(1))), turned)
	dst, stride := integer(Param("dst")), inBytes(Param("stride"))
	strip, runs := integer(Param("strip")), integer(Param("runs"))
	Label("run")
	var words [4]VecVirtual
	for i := range words {
		words[i] = s.vec()
		VMOVUPS(s.unpacked(strip, 0, i, 0), words[i])
	}
	for i, v := range s.transposeQuads(words, 0, 4) {
		VMOVUPS(v, Mem{Base: turned, Disp: i * s.lanes(1)})
	}
	to := GP64()
	MOVQ(dst, to)
	for row := range s.lanes(4) {
		scale := s.vec()
		VBROADCASTSS(s.unpacked(strip, 0, scaleRow, 0).Offset(4*row), scale)
		offset := s.vec()
		VBROADCASTSS(s.unpacked(strip, 0, offsetRow, 0).Offset(4*row), offset)
		for i := 0; i < runLen; i += s.lanes(4) {
			v := s.vec()
			VPMOVSXBD(Mem{Base: turned, Disp: row%4*s.lanes(1) + row/4*runLen + i}, v)
			VCVTDQ2PS(v, v)
			VFMADD213PS(offset, scale, v)
			VMOVUPS(v, Mem{Base: to, Disp: 4 * i})
		}
		ADDQ(stride, to)
	}
	ADDQ(U8(4*runLen), dst)
	ADDQ(U32(uint32(s.runBytes())), strip)
	DECQ(runs)
	JNZ(LabelRef("run"))
	finish()
}

// rowByStrips multiplies one row by two strips. Each sum is a chain of multiply-adds, whose latency the two vectors of a single strip
// would not cover.
func rowByStrips(s isa, sums []VecVirtual, a GPVirtual, prefetch func()) {
	strip, runs := integer(Param("strip")), integer(Param("runs"))
	Label("run")
	var scales, words [4]VecVirtual
	for v := range scales {
		scales[v] = with(VMULPS, s.all32(1.0/topByte), s.unpacked(strip, 0, scaleRow, v))
	}
	for p := range runLen {
		selector, factor := s.vec(), s.vec()
		VMOVUPS(selectByte(p%4), selector)
		VBROADCASTSS(Mem{Base: a, Disp: 4 * p}, factor)
		for v, sum := range sums {
			if p%4 == 0 {
				words[v] = s.vec()
				VMOVUPS(s.unpacked(strip, 0, p/4, v), words[v])
			}
			elements := s.byteOnTop(words[v], selector)
			VFMADD213PS(s.unpacked(strip, 0, offsetRow, v), scales[v], elements)
			VFMADD231PS(elements, factor, sum)
		}
		prefetch()
	}
	ADDQ(U8(4*runLen), a)
	ADDQ(U32(uint32(s.runBytes())), strip)
	DECQ(runs)
	JNZ(LabelRef("run"))
}

// rowsByStrip multiplies several rows by one strip.
func rowsByStrip(s isa, name string, sums []VecVirtual, a GPVirtual, prefetch func()) {
	rows := len(sums) / 2
	s.decodeSteps(name, !s.wide, func(i int, elements [2]VecVirtual) {
		for r := range rows {
			factor := s.vec()
			VBROADCASTSS(Mem{Base: a, Disp: 4 * (r*runLen + i)}, factor)
			for v, x := range elements {
				VFMADD231PS(x, factor, sums[2*r+v])
			}
		}
		if i%2 == 0 {
			prefetch()
		}
	}, func() { ADDQ(U8(4*4), a) }, func() { ADDQ(U32(uint32(4*runLen*(rows-1))), a) })
}

// multiplyStrip writes a body for each number of rows. Their sums stay in registers, and so do the decoded elements.
func multiplyStrip(s isa) {
	s.function("multiplyStrip")
	choose("rows", integer(Param("rows")), s.rowsDecoding)
	for rows := 1; rows <= s.rowsDecoding; rows++ {
		name := fmt.Sprint("rows", rows)
		Label(name)
		c, a, ahead, pace := integer(Param("sums")), integer(Param("a")), integer(Param("ahead")), integer(Param("pace"))
		sums := make([]VecVirtual, 2*max(rows, 2))
		for i := range sums {
			sums[i] = s.vec()
			VMOVUPS(Mem{Base: c, Disp: i * s.lanes(1)}, sums[i])
		}
		prefetch := func() {
			PREFETCHT1(Mem{Base: ahead})
			ADDQ(pace, ahead)
		}
		if rows == 1 {
			rowByStrips(s, sums, a, prefetch)
		} else {
			rowsByStrip(s, name, sums, a, prefetch)
		}
		for i, v := range sums {
			VMOVUPS(v, Mem{Base: c, Disp: i * s.lanes(1)})
		}
		finish()
	}
}

var vectorConstants = map[[16]uint32]Mem{}

// vectorConstant returns a read-only vector of either width, whose 32-bit lanes are f(0), f(1) and so on.
func vectorConstant(f func(lane int) uint32) Mem {
	var lanes [16]uint32
	for i := range lanes {
		lanes[i] = f(i)
	}
	if _, ok := vectorConstants[lanes]; !ok {
		vectorConstants[lanes] = GLOBL(fmt.Sprint("vector", len(vectorConstants)), RODATA|NOPTR)
		for i, x := range lanes {
			DATA(4*i, U32(x))
		}
	}
	return vectorConstants[lanes]
}
