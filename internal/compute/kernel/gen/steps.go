package main

import (
	"fmt"
	"math/bits"

	. "github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/gotypes"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// loop writes the loops over k of a body: k steps, each of which multiplies a column of a tile of a
// by a row of b.
type loop struct {
	body
	isa isa
	w   gotypes.Component

	pa  [2]GPVirtual // to the column of a: to rows 0 and lowRows
	pb  GPVirtual
	brs GPVirtual
	n   GPVirtual // the steps to do; overwritten

	at     func(pa [2]GPVirtual, r int) Mem
	sum    []VecVirtual
	maskOf func(vec int) *mask
}

// pointers returns those of pa that the tile needs.
func (b body) pointers(pa [2]GPVirtual) []GPVirtual { return pa[:1+(b.rows-1)/lowRows] }

// step writes one step. seen gets each register of b.
func (l loop) step(a func(r int) Mem, seen func(v int, b VecVirtual)) {
	bs := make([]VecVirtual, l.vecs)
	for v := range bs {
		bs[v] = l.isa.vec()
		l.isa.load(Mem{Base: l.pb, Disp: v * l.isa.lanes(4) * 4}, bs[v], l.maskOf(v), 4)
		if seen != nil {
			seen(v, bs[v])
		}
	}
	for r := range l.rows {
		multiply(l.isa, a(r), bs, l.sum[r*l.vecs:])
	}
	ADDQ(l.brs, l.pb)
}

// pack writes steps that copy b to where to points.
func (l loop) pack(to GPVirtual) {
	width := l.isa.lanes(4) * 4
	acs, ahead := inBytes(l.w.Field("acs")), GP64()
	LEAQ(Mem{Base: l.brs, Index: l.brs, Scale: 1}, ahead)
	Label(l.name() + "k")
	l.step(func(r int) Mem { return l.at(l.pa, r) }, func(v int, b VecVirtual) {
		PREFETCHT0(Mem{Base: l.pb, Index: ahead, Scale: 8, Disp: v * width})
		l.isa.store(b, Mem{Base: to, Disp: v * width}, nil, 4)
	})
	for _, p := range l.pointers(l.pa) {
		ADDQ(acs, p)
	}
	ADDQ(U32(uint32(max(2, l.vecs)*width)), to)
	DECQ(l.n)
	JNZ(LabelRef(l.name() + "k"))
}

// unroll is how many steps one turn of the other loops has: a power of two.
const unroll = 4

// alongRows writes steps for a tile of a whose rows are contiguous. Meanwhile they ask memory for
// rows below it.
func (l loop) alongRows(tile GPVirtual) {
	ahead, pace := GP64(), GP64()
	Load(l.w.Field("ahead"), ahead)
	ADDQ(tile, ahead)
	Load(l.w.Field("pace"), pace)
	gap := unroll // steps in which the rows below advance by a cache line at most
	for gap > 1 && gap*l.rows*4 > 64 {
		gap /= 2
	}
	SHLQ(U8(uint8(bits.Len(uint(gap))-1)), pace)

	skipped := l.round()
	for _, p := range l.pointers(l.pa) {
		SUBQ(skipped, p)
	}
	l.turns("row", skipped, func(i int) {
		if i%gap == 0 {
			PREFETCHT0(Mem{Base: ahead})
			ADDQ(pace, ahead)
		}
		l.step(func(r int) Mem { return l.at(l.pa, r).Offset(4 * i) }, nil)
	}, func() {
		for _, p := range l.pointers(l.pa) {
			ADDQ(U8(4*unroll), p)
		}
	})
}

// alongColumns writes steps for a tile of a whose columns are contiguous.
func (l loop) alongColumns() {
	acs := inBytes(l.w.Field("acs"))
	l.turns("column", l.round(), func(int) {
		l.step(func(r int) Mem { return Mem{Base: l.pa[0], Disp: 4 * r} }, nil)
		ADDQ(acs, l.pa[0])
	}, func() {})
}

// round makes n the number of turns, rounded up. It returns how many steps of the first turn are
// too many, times 4.
func (l loop) round() GPVirtual {
	skipped := GP64()
	MOVQ(l.n, skipped)
	NEGQ(skipped)
	ANDQ(U8(unroll-1), skipped)
	ADDQ(skipped, l.n)
	SHRQ(U8(uint8(bits.Len(unroll)-1)), l.n)
	SHLQ(U8(2), skipped)
	return skipped
}

// turns writes a loop of n turns, the first of which begins behind the skipped steps.
func (l loop) turns(kind string, skipped GPVirtual, step func(i int), end func()) {
	label := func(i int) string { return fmt.Sprintf("%s%s%d", l.name(), kind, i) }
	for i := 1; i < unroll; i++ {
		CMPQ(skipped, U8(uint8(4*i)))
		JE(LabelRef(label(i)))
	}
	for i := range unroll {
		Label(label(i))
		step(i)
	}
	end()
	l.prefetch(label(unroll))
	DECQ(l.n)
	JNZ(LabelRef(label(0)))
}

// prefetch prefetches at the next address of the panel's list, unless that is at its end. See kernel/prefetch.go.
func (l loop) prefetch(done string) {
	next, at := address(l.w.Field("prefetch")), GP64()
	MOVQ(next, at)
	TESTQ(at, at)
	JZ(LabelRef(done))
	MOVQ(Mem{Base: at}, at)
	TESTQ(at, at)
	JZ(LabelRef(done))
	for line := 0; line < 2*4*l.isa.lanes(4); line += 64 {
		PREFETCHT1(Mem{Base: at, Disp: line})
	}
	ADDQ(U8(8), next)
	Label(done)
}

// multiply adds the product of one broadcast element and a row of b to the sums
// of a row.
func multiply(s isa, a Mem, b, sum []VecVirtual) {
	if s.wide && len(b) == 1 {
		VFMADD231PS_BCST(a, b[0], sum[0])
		return
	}
	x := s.vec()
	VBROADCASTSS(a, x)
	for v := range b {
		VFMADD231PS(x, b[v], sum[v])
	}
}

// lowRows is how many rows of a tile of a are addressed from the first pointer;
// the others are from a second one.
const lowRows = 7

// rowsOf returns the address of an element in each row of a tile of a. base[1]
// points to row lowRows.
func rowsOf(ars GPVirtual, rows int) func(base [2]GPVirtual, r int) Mem {
	times := map[int]GPVirtual{1: ars}
	for _, n := range []int{3, 5} {
		if rows > n {
			t := GP64()
			LEAQ(Mem{Base: ars, Index: ars, Scale: uint8(n - 1)}, t)
			times[n] = t
		}
	}
	return func(base [2]GPVirtual, r int) Mem {
		p := base[0]
		if r >= lowRows {
			p, r = base[1], r-lowRows
		}
		if r == 0 {
			return Mem{Base: p}
		}
		scale := uint8(1)
		for r%2 == 0 {
			r /= 2
			scale *= 2
		}
		return Mem{Base: p, Index: times[r], Scale: scale}
	}
}
