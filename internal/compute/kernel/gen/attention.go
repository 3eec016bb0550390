package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// weightRows is one of the two functions over rows of attention's weights: see kernel/attention.go. It takes sixteen
// elements at a time, the lanes of the sums, in as many parts as registers need.
type weightRows struct {
	s              isa
	rows           []GPVirtual // the pointers that walk from row to row
	seen, j, left  GPVirtual
	end            GPVirtual // in bytes
	limit, magic   VecVirtual
	scale, top, by VecVirtual
}

func openWeightRows(s isa, name string, vectors ...string) *weightRows {
	s.function(name)
	r := &weightRows{s: s, seen: GP64(), j: GP64(), left: GP64(), end: GP64(), scale: s.vec(), top: s.vec(), by: s.vec()}
	for _, v := range vectors {
		r.rows = append(r.rows, integer(Param(v).Base()))
	}
	Load(Param("seen"), r.seen)
	Load(Param("end"), r.end)
	SHLQ(U8(2), r.end)
	VBROADCASTSS(address(Param("scale")), r.scale)
	r.limit, r.magic = s.all32(powerLimit), s.all32(powerMagic)
	return r
}

// each writes a loop over the elements that a row sees. Masks are those of the parts.
func (r *weightRows) each(name string, turn func(k []*mask)) {
	XORQ(r.j, r.j)
	MOVQ(r.seen, r.left)
	Label(name)
	CMPQ(r.left, U8(16))
	JL(LabelRef(name + "rest"))
	turn(nil)
	ADDQ(U8(64), r.j)
	SUBQ(U8(16), r.left)
	JMP(LabelRef(name))
	Label(name + "rest")
	TESTQ(r.left, r.left)
	JZ(LabelRef(name + "end"))
	turn(r.masks())
	ADDQ(U8(64), r.j)
	Label(name + "end")
}

func (r *weightRows) masks() []*mask {
	if r.s.wide {
		return r.s.narrow(r.left)
	}
	first, second, limit := GP64(), GP64(), GP64()
	MOVQ(U32(8), limit)
	MOVQ(r.left, first)
	CMPQ(first, limit)
	CMOVQGT(limit, first)
	MOVQ(r.left, second)
	SUBQ(first, second)
	return append(r.s.narrow(first), r.s.narrow(second)...)
}

func (r *weightRows) parts() int { return 16 / r.s.lanes(4) }

func (r *weightRows) at(row, part int) Mem {
	return Mem{Base: r.rows[row], Index: r.j, Scale: 1, Disp: 4 * part * r.s.lanes(4)}
}

// clear writes +0 from where each has ended to the end.
func (r *weightRows) clear(name string) {
	zero := r.s.zero32()
	Label(name)
	CMPQ(r.j, r.end)
	JGE(LabelRef(name + "end"))
	for row := range r.rows {
		for part := range r.parts() {
			VMOVUPS(zero, r.at(row, part))
		}
	}
	ADDQ(U8(64), r.j)
	JMP(LabelRef(name))
	Label(name + "end")
}

// next advances to the next row, and ends the function after the last.
func (r *weightRows) next(stats GPVirtual) {
	t := GP64()
	Load(Param("stride"), t)
	SHLQ(U8(2), t)
	for _, row := range r.rows {
		ADDQ(t, row)
	}
	ADDQ(U8(8), stats)
	Load(Param("slope"), t)
	ADDQ(t, r.seen)
	DECQ(address(Param("rows")))
	JNZ(LabelRef("row"))
	finish()
}

// cut32 sets lanes outside a mask to +0.
func (s isa) cut32(v VecVirtual, k *mask) {
	switch {
	case k == nil:
	case s.wide:
		VMOVAPS_Z(v, k.reg, v)
	default:
		VANDPS(k.reg, v, v)
	}
}

// powers returns 2^((x-top)*scale) for the elements of a row, and +0 outside of masks.
func (r *weightRows) powers(k []*mask) []VecVirtual {
	x := make([]VecVirtual, r.parts())
	for i := range x {
		x[i] = r.s.vec()
		VMOVUPS(r.at(0, i), x[i])
		VSUBPS(r.top, x[i], x[i])
		VMULPS(r.scale, x[i], x[i])
	}
	y := r.s.power32(x, r.limit, r.magic)
	for i := range y {
		r.s.cut32(y[i], pick(k, i))
	}
	return y
}

// The constants of kernel.power.
const (
	powerLimit = -127
	powerMagic = 0x1.8p23
)

// power32 returns 2^x for each, as kernel.power does. It overwrites x. limit and magic have their constant in every lane.
func (s isa) power32(x []VecVirtual, limit, magic VecVirtual) []VecVirtual {
	f, y := make([]VecVirtual, len(x)), make([]VecVirtual, len(x))
	for i := range x {
		f[i], y[i] = s.vec(), s.all32(0x1.5bba18p-10)
		VMAXPS(x[i], limit, x[i]) // of NaN and a number, the first operand written
		VADDPS(magic, x[i], f[i])
	}
	for i := range x {
		t := s.vec()
		VSUBPS(magic, f[i], t)
		VSUBPS(t, x[i], x[i])
	}
	for _, c := range []float32{0x1.3cea88p-7, 0x1.c6b752p-5, 0x1.ebf9bcp-3, 0x1.62e42ap-1, 1} {
		next := s.all32(c)
		for i := range x {
			VFMADD213PS(next, x[i], y[i])
		}
	}
	for i, two := range f {
		VPADDD(all32bits(s.vec(), 127), two, two)
		VPSLLD(U8(23), two, two)
		VMULPS(two, y[i], y[i])
	}
	return y
}

// fold32 joins sixteen lanes as a tree.
func (s isa) fold32(lanes []VecVirtual, op func(...Op)) VecVirtual {
	if len(lanes) == 2 {
		op(lanes[1], lanes[0], lanes[0])
	}
	return s.fold(lanes[0], 4, op)
}

func (r *weightRows) zeros() []VecVirtual {
	v := make([]VecVirtual, r.parts())
	for i := range v {
		v[i] = r.s.zero32()
	}
	return v
}

func softmaxRows(s isa) {
	r := openWeightRows(s, "softmaxRows", "s")
	stats, least := integer(Param("stats").Base()), s.all32(-math.MaxFloat32)
	Label("row")
	top := make([]VecVirtual, r.parts())
	for i := range top {
		top[i] = s.vec()
		VMOVAPS(least, top[i])
	}
	r.each("top", func(k []*mask) {
		for i, t := range top {
			x := s.vec()
			VMOVUPS(r.at(0, i), x)
			switch m := pick(k, i); {
			case m == nil:
				VMAXPS(t, x, t) // of NaN and a number, the first operand written
			case s.wide:
				VMAXPS(t, x, m.reg, t)
			default:
				VBLENDVPS(m.reg, x, least, x)
				VMAXPS(t, x, t)
			}
		}
	})
	most, zero := s.fold32(top, VMAXPS), XMM()
	VXORPS(zero, zero, zero)
	VADDSS(zero, most, most)
	VMOVSS(most, Mem{Base: stats})
	VBROADCASTSS(most, r.top)
	sum := r.zeros()
	r.each("power", func(k []*mask) {
		for i, y := range r.powers(k) {
			VADDPS(y, sum[i], sum[i])
			VMOVUPS(y, r.at(0, i))
		}
	})
	r.clear("clear")
	total, inverse, some := s.fold32(sum, VADDPS), XMM(), XMM()
	VMOVSS(word(uint64(math.Float32bits(1))), inverse)
	VDIVSS(total, inverse, inverse)
	VXORPS(some, some, some)
	VCMPSS(U8(4), some, total, some) // total is not 0
	VANDPS(some, inverse, inverse)
	VMOVSS(inverse, Mem{Base: stats, Disp: 4})
	r.next(stats)
}

func softmaxRowsGrad(s isa) {
	r := openWeightRows(s, "softmaxRowsGrad", "s", "d")
	stats := integer(Param("stats").Base())
	Label("row")
	VBROADCASTSS(Mem{Base: stats}, r.top)
	VBROADCASTSS(Mem{Base: stats, Disp: 4}, r.by)
	sum := r.zeros()
	r.each("power", func(k []*mask) {
		for i, w := range r.powers(k) {
			d := s.vec()
			VMULPS(r.by, w, w)
			s.cut32(w, pick(k, i))
			s.load(r.at(1, i), d, pick(k, i), 4)
			VFMADD231PS(d, w, sum[i])
			VMOVUPS(w, r.at(0, i))
		}
	})
	total, zero := s.fold32(sum, VADDPS), XMM()
	VXORPS(zero, zero, zero)
	VADDSS(zero, total, total)
	VBROADCASTSS(total, r.top)
	VBROADCASTSS(address(Param("factor")), r.by)
	r.each("grad", func(k []*mask) {
		for i := range r.parts() {
			d := s.vec()
			s.load(r.at(1, i), d, pick(k, i), 4)
			VSUBPS(r.top, d, d)
			VMULPS(r.at(0, i), d, d)
			VMULPS(r.by, d, d)
			s.cut32(d, pick(k, i))
			VMOVUPS(d, r.at(1, i))
		}
	})
	r.clear("clear")
	r.next(stats)
}
