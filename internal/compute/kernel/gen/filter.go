package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/gotypes"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// filters is one of the two functions over the taps of a strip of pixels: see filtering in package
// kernel. Both take a register of channels at a time.
type filters struct {
	s    isa
	f    gotypes.Component
	x, y GPVirtual // at the current pixels
	j    GPVirtual // channels done, in bytes
	left GPVirtual // and to do
}

func openFilters(s isa, name string) *filters {
	s.function(name)
	p := &filters{s: s, f: Param("f"), x: GP64(), y: GP64(), j: GP64(), left: GP64()}
	Load(p.f.Field("x").Base(), p.x)
	Load(p.f.Field("y").Base(), p.y)
	return p
}

// bytes returns a field that counts elements, in bytes.
func (p *filters) bytes(field string) GPVirtual { return inBytes(p.f.Field(field)) }

// firstTap returns the address of the first tap for the current channels.
func (p *filters) firstTap() GPVirtual {
	w, tap := GP64(), p.bytes("tap")
	Load(p.f.Field("w").Base(), w)
	ADDQ(tap, w)
	ADDQ(p.j, w)
	return w
}

// channels writes a loop over the channels.
func (p *filters) channels(name string, turn func(name string, k *mask)) {
	XORQ(p.j, p.j)
	Load(p.f.Field("c"), p.left)
	Label(name + "channels")
	CMPQ(p.left, U32(uint32(p.s.lanes(4))))
	JL(LabelRef(name + "few"))
	turn(name, nil)
	ADDQ(U32(uint32(4*p.s.lanes(4))), p.j)
	SUBQ(U32(uint32(p.s.lanes(4))), p.left)
	JMP(LabelRef(name + "channels"))
	Label(name + "few")
	TESTQ(p.left, p.left)
	JZ(LabelRef(name + "end"))
	turn(name+"few", p.s.maskFor(p.left, 4, false))
	Label(name + "end")
}

// fma is sum += x·v, with x in memory.
func (p *filters) fma(x Mem, v, sum VecVirtual, k *mask) {
	if k == nil {
		VFMADD231PS(x, v, sum)
		return
	}
	t := p.s.vec()
	p.s.load(x, t, k, 4)
	VFMADD231PS(t, v, sum)
}

// mostPixels is how many pixels filter computes at a time.
const mostPixels = 7

// sums is the function filter.
type sums struct {
	*filters
	step       func(base [2]GPVirtual, i int) Mem // the place in x of the i-th pixel
	xTap, wTap GPVirtual
	xJump      Mem // from the end of a row of taps to the next, in x
	wJump      Mem // and in w
}

// filter writes tiles of one to seven pixels. Each tap is loaded once for all of them:
//
//	           ┌───────┐
//	tap ky, kx │   w   │
//	           └───────┘
//	x of pixel 0  × w → sum 0
//	x of pixel 1  × w → sum 1       as many independent chains as pixels
//	 ...
func filter(s isa) {
	p := sums{filters: openFilters(s, "filter")}
	locals := AllocLocal(24)
	p.xJump, p.wJump = locals, locals.Offset(8)
	pixels := locals.Offset(16)
	p.xTap, p.wTap = p.bytes("xTap"), p.bytes("wTap")
	p.jump("xRow", p.xTap, p.xJump)
	p.jump("wRow", p.wTap, p.wJump)
	p.step = rowsOf(p.bytes("step"), mostPixels)
	t := integer(p.f.Field("pixels"))
	MOVQ(t, pixels)
	Label("next")
	MOVQ(pixels, t)
	for n := mostPixels; n > 0; n-- {
		CMPQ(t, U8(uint8(n)))
		JGE(LabelRef(fmt.Sprintf("tile%d", n)))
	}
	finish()
	for n := mostPixels; n > 0; n-- {
		name := fmt.Sprintf("tile%d", n)
		Label(name)
		p.channels(name, func(name string, k *mask) { p.tile(name, n, k) })
		p.advance(p.x, "step", n)
		p.advance(p.y, "to", n)
		SUBQ(U8(uint8(n)), pixels)
		JMP(LabelRef("next"))
	}
}

// jump writes into to how far it is from the end of a row of taps to the next one.
func (p sums) jump(row string, tap GPVirtual, to Mem) {
	all, next := GP64(), p.bytes(row)
	Load(p.f.Field("kw"), all)
	IMULQ(tap, all)
	SUBQ(all, next)
	MOVQ(next, to)
}

// advance moves a pointer by n pixels.
func (p sums) advance(at GPVirtual, step string, n int) {
	t := p.bytes(step)
	IMUL3Q(U8(uint8(n)), t, t)
	ADDQ(t, at)
}

// tile writes the code for a register of channels of n pixels.
func (p sums) tile(name string, n int, k *mask) {
	s := p.s
	sum := make([]VecVirtual, n)
	for i := range sum {
		sum[i] = s.zero32()
	}
	CMPQ(address(p.f.Field("load")), U8(0))
	JE(LabelRef(name + "fresh"))
	p.results(n, func(i int, y Mem) { s.load(y, sum[i], k, 4) })
	Label(name + "fresh")
	p.taps(name, sum, k)
	p.end(name, sum, k)
	nan, t := all32bits(s.vec(), nan32), s.vec()
	p.results(n, func(i int, y Mem) {
		s.quiet32(sum[i], nan, t)
		s.store(sum[i], y, k, 4)
	})
}

// taps writes the loop over the taps, of which there may be none.
func (p sums) taps(name string, sum []VecVirtual, k *mask) {
	rows, cols, x, v := GP64(), GP64(), GP64(), p.s.vec()
	Load(p.f.Field("kh"), rows)
	TESTQ(rows, rows)
	JZ(LabelRef(name + "complete"))
	LEAQ(Mem{Base: p.x, Index: p.j, Scale: 1}, x)
	w := p.firstTap()
	Label(name + "row")
	Load(p.f.Field("kw"), cols)
	Label(name + "tap")
	p.s.load(Mem{Base: w}, v, k, 4)
	for i := range sum {
		p.fma(p.step([2]GPVirtual{x}, i), v, sum[i], k)
	}
	ADDQ(p.xTap, x)
	ADDQ(p.wTap, w)
	DECQ(cols)
	JNZ(LabelRef(name + "tap"))
	ADDQ(p.xJump, x)
	ADDQ(p.wJump, w)
	DECQ(rows)
	JNZ(LabelRef(name + "row"))
	for i := range sum { // the row below, which the next pixels of the column read
		PREFETCHT0(p.step([2]GPVirtual{x}, i))
	}
	Label(name + "complete")
}

// end adds the bias and applies relu, if the call says so.
func (p sums) end(name string, sum []VecVirtual, k *mask) {
	bias, t := GP64(), p.s.vec()
	Load(p.f.Field("bias").Base(), bias)
	TESTQ(bias, bias)
	JZ(LabelRef(name + "unbiased"))
	p.s.load(Mem{Base: bias, Index: p.j, Scale: 1}, t, k, 4)
	for _, v := range sum {
		VADDPS(t, v, v)
	}
	Label(name + "unbiased")
	CMPQ(address(p.f.Field("relu")), U8(0))
	JE(LabelRef(name + "linear"))
	VXORPS(t, t, t)
	for _, v := range sum {
		VMAXPS(t, v, v)
	}
	Label(name + "linear")
}

// results calls f with the places of the results of n pixels.
func (p sums) results(n int, f func(i int, y Mem)) {
	y, to := GP64(), p.bytes("to")
	LEAQ(Mem{Base: p.y, Index: p.j, Scale: 1}, y)
	for i := range n {
		f(i, Mem{Base: y})
		if i < n-1 {
			ADDQ(to, y)
		}
	}
}

// mostRows is how many rows of taps filterGrad takes at most, for each number of taps in a row: see
// gradBlock in package kernel.
var mostRows = []int{1: 3, 2: 3, 3: 3, 4: 2, 5: 2}

// filterGrad writes bodies for blocks of taps, whose gradients stay in registers while the pixels
// pass:
//
//	y of a pixel  d
//	x at tap 0  × d → gradient 0
//	x at tap 1  × d → gradient 1    as many independent chains as taps
//	 ...
func filterGrad(s isa) {
	p := openFilters(s, "filterGrad")
	rows, cols := GP64(), GP64()
	Load(p.f.Field("kh"), rows)
	Load(p.f.Field("kw"), cols)
	each := func(f func(name string, kh, kw int)) {
		for kw := 1; kw < len(mostRows); kw++ {
			for kh := 1; kh <= mostRows[kw]; kh++ {
				f(fmt.Sprintf("taps%dx%d", kh, kw), kh, kw)
			}
		}
	}
	SHLQ(U8(8), rows)
	ORQ(rows, cols)
	each(func(name string, kh, kw int) {
		CMPQ(cols, U32(uint32(kh<<8|kw)))
		JE(LabelRef(name))
	})
	finish()
	each(func(name string, kh, kw int) {
		Label(name)
		tap := rowsOf(p.bytes("xTap"), kw)
		p.channels(name, func(name string, k *mask) { p.block(name, kh, kw, tap, k) })
		finish()
	})
}

// block writes the code for a register of channels.
func (p *filters) block(name string, kh, kw int, tap func(base [2]GPVirtual, i int) Mem, k *mask) {
	s := p.s
	sum := make([]VecVirtual, kh*kw)
	p.gradients(kh, kw, func(i int, w Mem) {
		sum[i] = s.vec()
		s.load(w, sum[i], k, 4)
	})
	x, y, n := make([]GPVirtual, kh), GP64(), GP64()
	LEAQ(Mem{Base: p.y, Index: p.j, Scale: 1}, y)
	x[0] = GP64()
	LEAQ(Mem{Base: p.x, Index: p.j, Scale: 1}, x[0])
	for i := 1; i < kh; i++ {
		x[i] = p.bytes("xRow")
		ADDQ(x[i-1], x[i])
	}
	step, to, d := p.bytes("step"), p.bytes("to"), s.vec()
	Load(p.f.Field("pixels"), n)
	Label(name + "pixel")
	s.load(Mem{Base: y}, d, k, 4)
	for i := range sum {
		p.fma(tap([2]GPVirtual{x[i/kw]}, i%kw), d, sum[i], k)
	}
	ADDQ(to, y)
	for _, x := range x {
		ADDQ(step, x)
	}
	DECQ(n)
	JNZ(LabelRef(name + "pixel"))
	nan := all32bits(s.vec(), nan32)
	p.gradients(kh, kw, func(i int, w Mem) {
		s.quiet32(sum[i], nan, d)
		s.store(sum[i], w, k, 4)
	})
}

// gradients calls f with the places of the taps.
func (p *filters) gradients(kh, kw int, f func(i int, w Mem)) {
	row, next, right := p.firstTap(), p.bytes("wRow"), p.bytes("wTap")
	w := GP64()
	for i := range kh * kw {
		if i%kw == 0 {
			if i > 0 {
				ADDQ(next, row)
			}
			MOVQ(row, w)
		}
		f(i, Mem{Base: w})
		ADDQ(right, w)
	}
}
