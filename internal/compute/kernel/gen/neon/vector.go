package main

import (
	"bytes"
	"slices"
)

// vectorRules returns the rules of the instructions on vector registers.
func vectorRules() map[string]rule {
	rules := map[string]rule{
		"VZEROUPPER": func(*translator, []operand) {},

		"VMOVDQU": moveVector, "VMOVD": moveLow(4), "VMOVSS": moveLow(4), "VMOVQ": moveLow(8), "MOVSS": moveLow(4), "MOVSD": moveLow(8),
		"VBROADCASTSS": broadcast(32), "VPBROADCASTD": broadcast(32), "VBROADCASTSD": broadcast(64), "VPBROADCASTQ": broadcast(64),
		"VBROADCASTI128": broadcast(128),
		"VEXTRACTF128":   extractHalf, "VEXTRACTI128": extractHalf, "VINSERTF128": insertHalf, "VINSERTI128": insertHalf,
		"VPEXTRQ": extractQuad, "VMOVHPS": withFirst(1, extractQuad), "VPINSRQ": insertQuad,

		"VFMADD213PS": fused(fmla, 0, 1, 2), "VFMADD231PS": fused(fmla, 1, 2, 0), "VFNMADD231PS": fused(fmls, 1, 2, 0),
		multiplyByLane: addByLane,
		"VCVTTPS2DQ":   each(plain(fcvtzs)), // they differ only for numbers that no int32 holds
		"VCVTDQ2PS":    each(plain(scvtf)), "VCVTPS2PD": widenFloats(fcvtl[32]), "VCVTPH2PS": widenFloats(fcvtl[16]), "VCVTPD2PSY": narrowFloats,

		"VPADDD": each(plain(add)), "VPADDQ": each(plain(add.of(64))), "VPSUBD": each(plain(sub)), "VPSUBQ": each(plain(sub.of(64))),
		"VPSUBB": each(plain(subBytes)), "VPMULLD": each(plain(mul)), "VPMULUDQ": multiplyEven,
		"VPMAXUD": each(plain(umax)), "VPMINUD": each(plain(umin)), "VPMAXSD": each(plain(smax)),
		"VPCMPEQD": each(plain(cmeq)), "VPCMPEQQ": each(plain(cmeq.of(64))), "VPCMPGTD": each(plain(cmgt)),
		"VPSLLD": shiftLanes("shl", 32), "VPSRLD": shiftLanes("ushr", 32), "VPSRAD": shiftLanes("sshr", 32),
		"VPSLLQ": shiftLanes("shl", 64), "VPSRLQ": shiftLanes("ushr", 64),
		"VPAND": each(andLanes), "VPANDN": each(andNot), "VPOR": each(orLanes), "VPXOR": exclusiveOr, "VPTEST": testVectors,
		"VPMOVZXBD": extend(uxtl, 8, 32), "VPMOVZXBQ": extend(uxtl, 8, 64), "VPMOVZXWD": extend(uxtl, 16, 32), "VPMOVZXDQ": extend(uxtl, 32, 64),
		"VPMOVSXBD": extend(sxtl, 8, 32),
		"VPACKSSDW": each(narrow(sqxtn[32])), "VPACKSSWB": each(narrow(sqxtn[16])), "VPACKUSWB": each(narrow(sqxtun)),

		"VPUNPCKLBW": each(plain(zip1Bytes)), "VPUNPCKLDQ": each(plain(zip1)), "VPUNPCKHDQ": each(plain(zip2)),
		"VPUNPCKLQDQ": each(plain(zip1.of(64))), "VPUNPCKHQDQ": each(plain(zip2.of(64))),
		"VPSHUFB": each(plain(tbl)), "VPSHUFD": each(shuffle), "VSHUFPS": each(shuffle), "VPBLENDD": each(blendByConstant),
		"VPERMD": permuteWords, "VPERM2I128": permuteHalves,
	}
	for suffix, bits := range map[string]int{"PS": 32, "PD": 64} {
		for name, f := range map[string]lanewise{
			"ADD": plain(fadd.of(bits)), "SUB": plain(fsub.of(bits)), "MUL": plain(fmul.of(bits)), "DIV": plain(fdiv.of(bits)),
			"SQRT": plain(fsqrt.of(bits)), "ROUND": round(bits), "MAX": extreme(bits, 0, 1), "MIN": extreme(bits, 1, 0), "CMP": compare(bits),
			"AND": andLanes, "ANDN": andNot, "OR": orLanes, "BLENDV": blend,
			"UNPCKL": plain(zip1.of(bits)), "UNPCKH": plain(zip2.of(bits)),
		} {
			rules["V"+name+suffix] = each(f)
		}
		rules["VMOVU"+suffix], rules["VMOVA"+suffix], rules["VMASKMOV"+suffix], rules["VXOR"+suffix] = moveVector, moveVector, moveMasked, exclusiveOr
	}
	for name, f := range map[string]lanewise{"VADDSS": plain(fadd), "VDIVSS": plain(fdiv), "VCMPSS": compare(32)} {
		rules[name] = each(firstLane(f))
	}
	return rules
}

// width returns the number of halves of a vector register.
func width(o operand) int {
	if o.kind == ymm {
		return 2
	}
	return 1
}

// read returns the first halves of a register, or loads so many bytes.
func (t *translator) read(o operand, size int) []register {
	if o.kind == memory {
		return t.load(o, size, true)
	}
	halves := make([]register, (size+15)/16)
	for i := range halves {
		halves[i] = t.value(halfName(o.name, i), true)
	}
	return halves
}

// write sets a register, or stores so many bytes.
func (t *translator) write(o operand, size int, halves ...register) {
	if o.kind == memory {
		t.store(o, size, halves...)
	} else {
		t.setVector(o.name, halves...)
	}
}

// half is one half of the operands of an instruction.
type half struct {
	x        []register // the sources, in the order of Intel's manual: the reverse of Go's
	constant int        // the immediate
	index    int        // 0 for the lower half
}

// lanewise computes a half of the result from the same half of the sources.
type lanewise func(t *translator, h half) register

// each applies f to each half of the operands before the last, which gets the results.
func each(f lanewise) rule {
	return func(t *translator, o []operand) {
		to := o[len(o)-1]
		halves := make([]half, width(to))
		for _, from := range slices.Backward(o[:len(o)-1]) {
			if from.kind == immediate {
				continue
			}
			for i, r := range t.read(from, 16*len(halves)) {
				halves[i] = half{append(halves[i].x, r), int(o[0].value), i}
			}
		}
		results := make([]register, len(halves))
		for i, h := range halves {
			results[i] = f(t, h)
		}
		t.setVector(to.name, results...)
	}
}

func plain(f form) lanewise {
	return func(t *translator, h half) register { return t.compute(f, h.x...) }
}

// firstLane keeps the other lanes of the first source.
func firstLane(f lanewise) lanewise {
	return func(t *translator, h half) register {
		return t.compute(goForm("VMOV V{r}.S[0], V{u}.S[0]"), f(t, h), h.x[0])
	}
}

// withFirst puts a constant before the operands.
func withFirst(constant int64, r rule) rule {
	return func(t *translator, o []operand) {
		r(t, append([]operand{{kind: immediate, value: constant}}, o...))
	}
}

// fused is a multiply-add, whose destination is also its first source. a and b are the places of the factors among the sources, and
// c is that of the addend. A factor that is a broadcast is read from the lane where it was loaded.
func fused(f form, a, b, c int) rule {
	r := each(func(t *translator, h half) register {
		for _, factors := range [][2]register{{h.x[a], h.x[b]}, {h.x[b], h.x[a]}} {
			if scalar, ok := t.scalars[factors[1]]; ok {
				return t.compute(byLane(f, 0), h.x[c], factors[0], scalar)
			}
		}
		return t.compute(f, h.x[c], h.x[a], h.x[b])
	})
	return func(t *translator, o []operand) { r(t, append(slices.Clip(o), o[2])) }
}

func round(bits int) lanewise {
	return func(t *translator, h half) register {
		if h.constant&4 != 0 {
			t.fail("the rounding mode must be in the instruction")
		}
		return t.compute([]form{frintn, frintm, frintp, frintz}[h.constant&3].of(bits), h.x[0])
	}
}

// extreme returns the first source where source a is greater than source b, and the second one elsewhere. That includes NaN and two
// zeros, for which FMAX and FMIN have other results.
func extreme(bits, a, b int) lanewise {
	return func(t *translator, h half) register {
		first := t.compute(fcmgt.of(bits), h.x[a], h.x[b])
		if h.x[1] == t.compute(zeros) { // relu
			return t.compute(and, h.x[0], first)
		}
		return t.compute(bsl, first, h.x[0], h.x[1])
	}
}

// compare has the predicates of x86, of which NEON has those that are false for NaN. The others are their complements.
func compare(bits int) lanewise {
	const equal, less, atMost, ordered, atLeast, greater = 0, 1, 2, 7, 13, 14
	return func(t *translator, h half) register {
		a, b, predicate := h.x[0], h.x[1], h.constant&15
		switch predicate {
		case equal:
			return t.compute(fcmeq.of(bits), a, b)
		case less:
			return t.compute(fcmgt.of(bits), b, a)
		case atMost:
			return t.compute(fcmge.of(bits), b, a)
		case atLeast:
			return t.compute(fcmge.of(bits), a, b)
		case greater:
			return t.compute(fcmgt.of(bits), a, b)
		case ordered:
			if a != b {
				a = t.compute(fmax.of(bits), a, b) // NaN if either is
			}
			return t.compute(fcmeq.of(bits), a, a)
		case equal ^ 4, less ^ 4, atMost ^ 4, ordered ^ 4, atLeast ^ 4, greater ^ 4:
			return t.not(compare(bits)(t, half{x: h.x, constant: predicate ^ 4}))
		}
		t.fail("no translation for this predicate")
		return a
	}
}

// not returns the complement. The rules below read the original instead where an instruction allows that.
func (t *translator) not(x register) register {
	if original, ok := t.inverses[x]; ok {
		return original
	}
	y := t.compute(mvn, x)
	t.inverses[y] = x
	return y
}

// logic returns "a op b". inverted is the same operation with the complement of its second source.
func (t *translator) logic(op, inverted form, a, b register) register {
	if original, ok := t.inverses[b]; ok {
		return t.compute(inverted, a, original)
	}
	if original, ok := t.inverses[a]; ok {
		return t.compute(inverted, b, original)
	}
	if a == b {
		return a
	}
	return t.compute(op, a, b)
}

func andLanes(t *translator, h half) register { return t.logic(and, bic, h.x[0], h.x[1]) }
func andNot(t *translator, h half) register   { return t.logic(and, bic, h.x[1], t.not(h.x[0])) }
func orLanes(t *translator, h half) register  { return t.logic(orr, orn, h.x[0], h.x[1]) }

// blend returns the second source where the third is set, and the first one elsewhere.
func blend(t *translator, h half) register {
	if original, ok := t.inverses[h.x[2]]; ok {
		return t.compute(bif, h.x[0], h.x[1], original)
	}
	return t.compute(bit, h.x...)
}

func blendByConstant(t *translator, h half) register {
	mask := t.words(func(lane int) uint32 { return -uint32(h.constant >> (4*h.index + lane) & 1) })
	return t.compute(bsl, mask, h.x[1], h.x[0])
}

// exclusiveOr does not read a register that it clears.
func exclusiveOr(t *translator, o []operand) {
	if o[0] == o[1] {
		t.setVector(o[2].name, t.compute(zeros))
		return
	}
	each(plain(eor))(t, o)
}

// testVectors compares the bits that two registers have in common with 0.
func testVectors(t *translator, o []operand) {
	a, b := t.read(o[0], 16*width(o[1])), t.read(o[1], 16*width(o[1]))
	last := len(a) - 1
	common := t.logic(orr, orn, t.logic(and, bic, a[0], b[0]), t.logic(and, bic, a[last], b[last]))
	t.compareWithZero(t.compute(goForm("FMOVD F{r}, R{w}"), t.compute(umaxp, common, common)), 8)
}

// shiftLanes shifts by a constant, or by the lowest 64 bits of a register.
func shiftLanes(name string, bits int) rule {
	return func(t *translator, o []operand) {
		if o[0].kind == immediate {
			each(plain(shift(name, bits, int(o[0].value))))(t, o)
			return
		}
		count := t.compute(dup[bits], t.read(o[0], 16)[0])
		switch name {
		case "ushr":
			count = t.compute(neg.of(bits), count)
		case "sshr":
			t.fail("no translation for a count in a register")
		}
		each(func(t *translator, h half) register { return t.compute(ushl.of(bits), h.x[0], count) })(t, o[1:])
	}
}

// multiplyEven multiplies the even 32-bit lanes into lanes of 64 bits.
func multiplyEven(t *translator, o []operand) {
	even := func(from operand) register {
		halves := t.read(from, 16*width(o[2]))
		return t.compute(uzp1, halves[0], halves[len(halves)-1])
	}
	t.widen(o[2], umull, even(o[1]), even(o[0]))
}

// widen sets a register to the wider lanes that a pair of forms makes of the lower and the upper half of the sources.
func (t *translator) widen(to operand, f [2]form, sources ...register) {
	t.setVector(to.name, []register{t.compute(f[0], sources...), t.compute(f[1], sources...)}[:width(to)]...)
}

func widenFloats(f [2]form) rule {
	return func(t *translator, o []operand) { t.widen(o[1], f, t.read(o[0], 8*width(o[1]))[0]) }
}

// extend widens integer lanes, with uxtl or sxtl.
func extend(forms map[int][2]form, from, to int) rule {
	return func(t *translator, o []operand) {
		x := t.read(o[0], 16*width(o[1])*from/to)[0]
		for bits := from; bits < to/2; bits *= 2 {
			x = t.compute(forms[bits][0], x)
		}
		t.widen(o[1], forms[to/2], x)
	}
}

// narrow puts the narrower lanes of two sources into one register.
func narrow(f [2]form) lanewise {
	return func(t *translator, h half) register { return t.compute(f[1], t.compute(f[0], h.x[0]), h.x[1]) }
}

func narrowFloats(t *translator, o []operand) {
	t.setVector(o[1].name, narrow(fcvtn)(t, half{x: t.read(o[0], 32)}))
}

// The bytes of the 32-bit lane i of a table have the indices i*wordStep + firstWord.
const wordStep, firstWord = 0x04040404, 0x03020100

// lookUp selects bytes of one or two registers.
func (t *translator) lookUp(table []register, indices register) register {
	x := t.compute(tbl, table[0], indices)
	if len(table) == 1 {
		return x
	}
	return t.compute(tbx, x, table[1], t.compute(eor, indices, t.constant(bytes.Repeat([]byte{16}, 16))))
}

// shuffle selects each 32-bit lane by two bits of the constant: the lower two lanes from the first source, the others from the last.
func shuffle(t *translator, h half) register {
	return t.lookUp(h.x, t.words(func(lane int) uint32 {
		return uint32(h.constant>>(2*lane)&3+lane/2*4*(len(h.x)-1))*wordStep + firstWord
	}))
}

func permuteWords(t *translator, o []operand) {
	table := t.read(o[0], 32)
	all := func(word uint32) register { return t.words(func(int) uint32 { return word }) }
	each(func(t *translator, h half) register {
		return t.lookUp(table, t.compute(add, t.compute(mul, t.compute(and, h.x[0], all(7)), all(wordStep)), all(firstWord)))
	})(t, o[1:])
}

func permuteHalves(t *translator, o []operand) {
	if o[0].value&0x88 != 0 {
		t.fail("no translation for a cleared half")
	}
	halves := slices.Concat(t.read(o[2], 32), t.read(o[1], 32))
	t.setVector(o[3].name, halves[o[0].value&3], halves[o[0].value>>4&3])
}

func moveVector(t *translator, o []operand) {
	size := 16 * max(width(o[0]), width(o[1]))
	t.write(o[1], size, t.read(o[0], size)...)
}

func moveMasked(t *translator, o []operand) {
	if o[0].kind == memory {
		t.setVector(o[2].name, t.masked(loadFirst, o[0], o[1])[:width(o[2])]...)
	} else {
		t.masked(storeFirst, o[2], o[1], t.read(o[0], 16*width(o[0]))...)
	}
}

// moveLow moves the first bytes of a vector register from or to memory or a general register.
func moveLow(size int) rule {
	op := vectorTransfers[size].load
	return func(t *translator, o []operand) {
		switch {
		case o[0].kind == general:
			t.setVector(o[1].name, t.compute(goForm("%s R{r}, F{w}", op), t.get(o[0], size)))
		case o[1].kind == general:
			t.put(o[1], size, t.compute(goForm("%s F{r}, R{w}", op), t.read(o[0], size)[0]))
		case o[0].kind == memory || o[1].kind == memory:
			t.write(o[1], size, t.read(o[0], size)...)
		default:
			t.fail("no translation between vector registers")
		}
	}
}

// broadcast gives both halves the same value, so that they share a register.
func broadcast(bits int) rule {
	return func(t *translator, o []operand) {
		var x register
		switch {
		case o[0].base == "SB":
			x = t.constant(bytes.Repeat(t.data(o[0], bits/8), 128/bits))
		case bits == 128:
			x = t.read(o[0], 16)[0]
		default:
			scalar := t.read(o[0], bits/8)[0]
			x = t.compute(dup[bits], scalar)
			if bits == 32 {
				t.scalars[x] = scalar
			}
		}
		t.setVector(o[1].name, slices.Repeat([]register{x}, width(o[1]))...)
	}
}

func extractHalf(t *translator, o []operand) { t.write(o[2], 16, t.read(o[1], 32)[o[0].value]) }

func insertHalf(t *translator, o []operand) {
	halves := t.read(o[2], 32)
	halves[o[0].value] = t.read(o[1], 16)[0]
	t.setVector(o[3].name, halves...)
}

func extractQuad(t *translator, o []operand) {
	t.put(o[2], 8, t.compute(goForm("VMOV V{r}.D[%d], R{w}", o[0].value), t.read(o[1], 16)[0]))
}

func insertQuad(t *translator, o []operand) {
	t.setVector(o[3].name, t.compute(goForm("VMOV R{r}, V{u}.D[%d]", o[0].value), t.get(o[1], 8), t.read(o[2], 16)[0]))
}
