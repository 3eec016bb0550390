package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// copyTiles is described in kernel/gemm_pack.go. A step is one register, of which the next step
// overwrites what is too much.
func copyTiles(s isa) {
	s.function("copyTiles")
	dst := integer(Param("dst"))
	src := integer(Param("src"))
	tiles := integer(Param("tiles"))
	high := integer(Param("high"))
	to := integer(Param("dstStride"))
	from := integer(Param("srcStride"))
	for _, r := range []GPVirtual{high, to, from} {
		SHLQ(U8(2), r)
	}
	Label("tile")
	steps := integer(Param("steps"))
	x, y, v := GP64(), GP64(), s.vec()
	MOVQ(src, x)
	MOVQ(dst, y)
	Label("step")
	VMOVUPS(Mem{Base: x}, v)
	VMOVUPS(v, Mem{Base: y})
	ADDQ(from, x)
	ADDQ(high, y)
	DECQ(steps)
	JNZ(LabelRef("step"))
	ADDQ(high, src)
	ADDQ(to, dst)
	DECQ(tiles)
	JNZ(LabelRef("tile"))
	finish()
}

// copySteps is described in kernel/steps.go. Both variants run it with AVX2.
func copySteps() {
	avx2.function("copySteps")
	dst, src, n := integer(Param("dst")), integer(Param("src")), integer(Param("n"))
	bytes, to, from := inBytes(Param("dim")), inBytes(Param("dstStride")), inBytes(Param("srcStride"))
	at, v := GP64(), YMM()
	Label("step")
	XORQ(at, at)
	Label("line")
	for range 2 {
		VMOVUPS(Mem{Base: src, Index: at, Scale: 1}, v)
		VMOVUPS(v, Mem{Base: dst, Index: at, Scale: 1})
		ADDQ(U8(32), at)
	}
	CMPQ(at, bytes)
	JL(LabelRef("line"))
	ADDQ(to, dst)
	ADDQ(from, src)
	DECQ(n)
	JNZ(LabelRef("step"))
	finish()
}
