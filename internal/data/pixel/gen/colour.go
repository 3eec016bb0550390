package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// toRGB converts n pixels, 8 at a time. If shared is 1, two neighbours share cb and cr.
func toRGB(name string, shared int) {
	TEXT(name, NOSPLIT, "func(dst, y, cb, cr *byte, n int)")
	Pragma("noescape")
	dst, y, cb, cr := Load(Param("dst"), GP64()), Load(Param("y"), GP64()), Load(Param("cb"), GP64()), Load(Param("cr"), GP64())
	n := Load(Param("n"), GP64())
	order := YMM()
	VBROADCASTI128(interleaved(), order)
	chroma := func(from Register) VecVirtual {
		v, bytes := YMM(), XMM()
		if shared == 0 {
			VPMOVZXBD(Mem{Base: from}, v)
		} else {
			VMOVD(Mem{Base: from}, bytes)
			VPUNPCKLBW(bytes, bytes, bytes)
			VPMOVZXBD(bytes, v)
		}
		VPSUBD(all(128), v, v)
		return v
	}
	times := func(v VecVirtual, factor int32) VecVirtual {
		product := YMM()
		VPMULLD(all(factor), v, product)
		return product
	}
	Label("eight")
	light, blue, red := YMM(), chroma(cb), chroma(cr)
	VPMOVZXBD(Mem{Base: y}, light)
	VPMULLD(all(0x10101), light, light)
	r, b := add(light, times(red, 91881)), add(light, times(blue, 116130))
	g := sub(sub(light, times(blue, 22554)), times(red, 46802))
	for _, v := range []VecVirtual{r, g, b} {
		VPSRAD(U8(16), v, v)
	}
	VPACKSSDW(g, r, r)
	VPACKSSDW(b, b, b)
	VPACKUSWB(b, r, r) // four bytes of each colour, for four pixels and for the next four
	VPSHUFB(order, r, r)
	upper := XMM()
	VEXTRACTI128(U8(1), r, upper)
	VMOVDQU(r.(Vec).AsX(), Mem{Base: dst})
	VMOVDQU(upper, Mem{Base: dst, Disp: 12})
	ADDQ(U8(24), dst)
	ADDQ(U8(8), y)
	ADDQ(U8(8>>shared), cb)
	ADDQ(U8(8>>shared), cr)
	SUBQ(U8(8), n)
	JNE(LabelRef("eight"))
	finish()
}

// interleaved orders 4 bytes of each of three colours as pixels, and 0 after them.
func interleaved() Mem { return words("interleaved", 0x01080400, 0x06020905, 0x0b07030a, 0x80808080) }
