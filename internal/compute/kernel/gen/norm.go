package main

import (
	"fmt"
	"slices"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// sumRows adds rows of x to dst, whose elements stay in registers meanwhile: four
// of them side by side where there are as many.
func sumRows(s isa) {
	s.function("sumRows")
	dst, x := open("dst", 4), open("x", 4)
	rows, stride := integer(Param("rows")), integer(Param("stride"))
	SHLQ(U8(2), stride)
	n := length("dst")
	nan, t := all32bits(s.vec(), nan32), s.vec()
	lanes := s.lanes(4)
	group := func(name string, vecs int, k *mask) {
		at := func(base Register, v int) Mem { return Mem{Base: base, Disp: v * 4 * lanes} }
		sum, p, left := make([]VecVirtual, vecs), GP64(), GP64()
		for v := range sum {
			sum[v] = s.vec()
			s.load(at(dst.ptr, v), sum[v], k, 4)
		}
		MOVQ(x.ptr, p)
		MOVQ(rows, left)
		Label(name + "row")
		for v := range sum {
			y := s.vec()
			s.load(at(p, v), y, k, 4)
			VADDPS(y, sum[v], sum[v])
		}
		ADDQ(stride, p)
		DECQ(left)
		JNZ(LabelRef(name + "row"))
		for v := range sum {
			s.quiet32(sum[v], nan, t)
			s.store(sum[v], at(dst.ptr, v), k, 4)
		}
	}
	for _, g := range []struct {
		name, next string
		vecs       int
	}{{"four", "two", 4}, {"two", "one", 2}, {"one", "tail", 1}} {
		Label(g.name)
		CMPQ(n, U32(uint32(g.vecs*lanes)))
		JL(LabelRef(g.next))
		group(g.name, g.vecs, nil)
		ADDQ(U32(uint32(4*g.vecs*lanes)), dst.ptr)
		ADDQ(U32(uint32(4*g.vecs*lanes)), x.ptr)
		SUBQ(U32(uint32(g.vecs*lanes)), n)
		JMP(LabelRef(g.name))
	}
	Label("tail")
	TESTQ(n, n)
	JZ(LabelRef("done"))
	group("tail", 1, s.maskFor(n, 4, false))
	Label("done")
	finish()
}

// grid writes loops over the rows of matrices, unit elements at a time; the other
// vectors have an element for each column, as many as the slice named by count. turn gets
// the places of the current elements.
func grid(s isa, count string, unit int, masks func(n GPVirtual) []*mask, matrices, columns []stream, turn func(k []*mask, m, columns []stream)) {
	rows := integer(Param("rows"))
	at := make([]stream, len(columns))
	for i, c := range columns {
		at[i] = stream{ptr: GP64(), size: c.size}
	}
	Label("row")
	for i, c := range columns {
		MOVQ(c.ptr, at[i].ptr)
	}
	n := length(count)
	all := append(slices.Clone(at), matrices...)
	repeat("some", n, several*unit, all, func([]*mask) {
		for i := range several {
			turn(nil, from(matrices, i*unit), from(at, i*unit))
		}
	})
	repeat("loop", n, unit, all, func([]*mask) { turn(nil, matrices, at) })
	TESTQ(n, n)
	JZ(LabelRef("next"))
	turn(masks(n), matrices, at)
	for _, x := range matrices {
		LEAQ(Mem{Base: x.ptr, Index: n, Scale: uint8(x.size)}, x.ptr)
	}
	Label("next")
	DECQ(rows)
	JNZ(LabelRef("row"))
	finish()
}

// several is how many registers grid takes in a turn of its first loop.
const several = 4

// from returns streams i elements further on.
func from(streams []stream, i int) []stream {
	further := make([]stream, len(streams))
	for j, x := range streams {
		further[j] = x.from(i)
	}
	return further
}

// columns is grid for float32, with float64 for each column.
func (s isa) columns(matrices, columns []stream, turn func(k []*mask, m, columns []stream)) {
	grid(s, "mean", s.lanes(8), s.mixed, matrices, columns, turn)
}

// down writes loops over the columns of float32 matrices, some registers of float64 at a time, up to a limit, and for these over the
// rows. block writes what is done for such columns. It calls rows once, with what is done in each row, so that all that belongs to the
// columns stays in registers meanwhile.
func (s isa) down(most int, matrices, columns []stream, block func(vecs int, k []*mask, m []stream, rows func(turn func()))) {
	height, stride := integer(Param("rows")), integer(Param("stride"))
	n := length("sum")
	SHLQ(U8(2), stride)
	far, left := GP64(), GP64()
	m := slices.Clone(matrices)
	for i := range m {
		m[i].far = far
	}
	write := func(label string, vecs int, k []*mask) {
		block(vecs, k, m, func(turn func()) {
			XORQ(far, far)
			MOVQ(height, left)
			Label(label)
			turn()
			ADDQ(stride, far)
			DECQ(left)
			JNZ(LabelRef(label))
		})
	}
	for vecs := most; vecs > 0; vecs /= 2 {
		label := fmt.Sprintf("by%d", vecs)
		repeat(label, n, vecs*s.lanes(8), append(slices.Clone(matrices), columns...), func([]*mask) { write(label+"row", vecs, nil) })
	}
	rest(n, s.mixed, func(k []*mask) { write("row", 1, k) })
	finish()
}

// element returns float32 read from memory, as float64.
func (s isa) element(x stream, k []*mask) VecVirtual {
	return s.widened(s.get(x, s.half(), pick(k, 0)))
}

// column returns float64 read from memory.
func (s isa) column(x stream, k []*mask) VecVirtual {
	v := s.vec()
	s.load(x.mem(), v, pick(k, 1), 8)
	return v
}

// by is v = v op x, with float64 read from memory.
func (s isa) by(op func(ops ...Op), x stream, k []*mask, v VecVirtual) {
	if k == nil {
		op(x.mem(), v, v)
		return
	}
	op(s.column(x, k), v, v)
}

// registers returns the given number of registers of float64 read from memory.
func (s isa) registers(vecs int, x stream, k []*mask) []VecVirtual {
	all := make([]VecVirtual, vecs)
	for i := range all {
		all[i] = s.column(x.from(i*s.lanes(8)), k)
	}
	return all
}

// writeBack is the inverse of registers.
func (s isa) writeBack(all []VecVirtual, x stream, k []*mask) {
	for i, v := range all {
		s.store(v, x.from(i*s.lanes(8)).mem(), pick(k, 1), 8)
	}
}

func normSums(s isa) {
	s.function("normSums")
	sum, square, x, mean := open("sum", 8), open("square", 8), open("x", 4), open("mean", 8)
	s.down(4, []stream{x}, []stream{sum, square, mean}, func(vecs int, k []*mask, m []stream, rows func(func())) {
		sums, squares, means := s.registers(vecs, sum, k), s.registers(vecs, square, k), s.registers(vecs, mean, k)
		rows(func() {
			for i := range vecs {
				d := s.element(m[0].from(i*s.lanes(8)), k)
				VSUBPD(means[i], d, d)
				VADDPD(d, sums[i], sums[i])
				VMULPD(d, d, d)
				VADDPD(d, squares[i], squares[i])
			}
		})
		s.writeBack(sums, sum, k)
		s.writeBack(squares, square, k)
	})
}

// normApply ends with limits: the maximum returns the first operand written of two zeros.
func normApply(s isa) {
	s.function("normApply")
	y, x, mean, scale, shift := open("y", 4), open("x", 4), open("mean", 8), open("scale", 8), open("shift", 8)
	limits := make([]VecVirtual, 3)
	for i, name := range []string{"low", "high", "unknown"} {
		limits[i] = s.half()
		VBROADCASTSS(address(Param("to").Field(name)), limits[i])
	}
	s.columns([]stream{y, x}, []stream{mean, scale, shift}, func(k []*mask, m, at []stream) {
		d, v, t := s.element(m[1], k), s.half(), s.half()
		s.by(VSUBPD, at[0], k, d)
		s.by(VMULPD, at[1], k, d)
		s.by(VADDPD, at[2], k, d)
		s.toFloat32(d, v)
		if s.wide {
			number := K()
			VCMPPS(unordered, v, v, number)
			VMAXPS(limits[0], v, v)
			VMINPS(limits[1], v, v)
			VMOVAPS(limits[2], number, v)
		} else {
			VCMPPS(unordered, v, v, t)
			VMAXPS(limits[0], v, v)
			VMINPS(limits[1], v, v)
			VBLENDVPS(t, limits[2], v, v)
		}
		s.store(v, m[0].mem(), pick(k, 0), 4)
	})
}

func normGradSums(s isa) {
	s.function("normGradSums")
	sum, along, dy, x, mean := open("sum", 8), open("along", 8), open("dy", 4), open("x", 4), open("mean", 8)
	s.down(4, []stream{dy, x}, []stream{sum, along, mean}, func(vecs int, k []*mask, m []stream, rows func(func())) {
		sums, alongs, means := s.registers(vecs, sum, k), s.registers(vecs, along, k), s.registers(vecs, mean, k)
		rows(func() {
			for i := range vecs {
				g, d := s.element(m[0].from(i*s.lanes(8)), k), s.element(m[1].from(i*s.lanes(8)), k)
				VSUBPD(means[i], d, d)
				VMULPD(g, d, d)
				VADDPD(g, sums[i], sums[i])
				VADDPD(d, alongs[i], alongs[i])
			}
		})
		s.writeBack(sums, sum, k)
		s.writeBack(alongs, along, k)
	})
}

// rowGradColumns is normGradSums with a mean and a factor for each row.
func rowGradColumns(s isa) {
	s.function("rowGradColumns")
	sum, along, dy, x := open("sum", 8), open("along", 8), open("dy", 4), open("x", 4)
	mean, inv, row := open("mean", 8), open("inv", 8), GP64()
	s.down(4, []stream{dy, x}, []stream{sum, along}, func(vecs int, k []*mask, m []stream, rows func(func())) {
		sums, alongs := s.registers(vecs, sum, k), s.registers(vecs, along, k)
		XORQ(row, row)
		rows(func() {
			at, factor := s.vec(), s.vec()
			VBROADCASTSD(Mem{Base: mean.ptr, Index: row, Scale: 8}, at)
			VBROADCASTSD(Mem{Base: inv.ptr, Index: row, Scale: 8}, factor)
			INCQ(row)
			for i := range vecs {
				g, d := s.element(m[0].from(i*s.lanes(8)), k), s.element(m[1].from(i*s.lanes(8)), k)
				VSUBPD(at, d, d)
				VMULPD(factor, d, d)
				VMULPD(g, d, d)
				VADDPD(g, sums[i], sums[i])
				VADDPD(d, alongs[i], alongs[i])
			}
		})
		s.writeBack(sums, sum, k)
		s.writeBack(alongs, along, k)
	})
}

func normGrad(s isa) {
	s.function("normGrad")
	dx, dy, x, mean := open("dx", 4), open("dy", 4), open("x", 4), open("mean", 8)
	p, q, r := open("p", 8), open("q", 8), open("r", 8)
	s.columns([]stream{dx, dy, x}, []stream{mean, p, q, r}, func(k []*mask, m, at []stream) {
		g, d := s.element(m[1], k), s.element(m[2], k)
		s.by(VSUBPD, at[0], k, d)
		s.by(VMULPD, at[1], k, g)
		s.by(VMULPD, at[2], k, d)
		VADDPD(d, g, g)
		s.by(VADDPD, at[3], k, g)
		s.store(s.narrowed(g), m[0].mem(), pick(k, 0), 4)
	})
}
