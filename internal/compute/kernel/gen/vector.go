package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/gotypes"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// stream is a slice argument that a loop walks along.
type stream struct {
	ptr  GPVirtual
	size int       // bytes of an element
	skip int       // elements before the first
	far  GPVirtual // bytes before it, too, if there is such a register
}

// open loads the pointer of a slice argument.
func open(name string, size int) stream {
	return stream{ptr: integer(Param(name).Base()), size: size}
}

// integer loads an integer or a pointer into a new register.
func integer(c gotypes.Component) GPVirtual { return Load(c, GP64()).(GPVirtual) }

// length loads the length of a slice argument.
func length(name string) GPVirtual { return integer(Param(name).Len()) }

// inBytes loads an integer that counts float32, and multiplies it by their size.
func inBytes(c gotypes.Component) GPVirtual {
	r := integer(c)
	SHLQ(U8(2), r)
	return r
}

func (x stream) mem() Mem { return x.at(0) }

// at is the address of the element i places further on.
func (x stream) at(i int) Mem {
	m := Mem{Base: x.ptr, Disp: (x.skip + i) * x.size}
	if x.far != nil {
		m.Index, m.Scale = x.far, 1
	}
	return m
}

// from is the same stream i elements further on.
func (x stream) from(i int) stream {
	x.skip += i
	return x
}

// walk writes a loop over as many elements as the slice named by count has: unit
// of them in each turn, what remains in a last, masked one.
func walk(count string, unit int, streams []stream, masks func(n GPVirtual) []*mask, turn func(k []*mask)) {
	n := length(count)
	repeat("loop", n, unit, streams, turn)
	rest(n, masks, turn)
}

// far is how many bytes ahead a loop over more than the caches hold asks for memory.
const far = 2048

// ahead asks for what streams read or write far on, in turns without a mask: the
// processor foresees no stream beyond its page of 4 KB, and waits at each one's start.
func ahead(k []*mask, streams ...stream) {
	for _, x := range streams {
		if k == nil {
			PREFETCHT0(Mem{Base: x.ptr, Disp: far})
		}
	}
}

// repeat writes a loop that takes unit elements in each turn, while n has as many.
func repeat(label string, n GPVirtual, unit int, streams []stream, turn func(k []*mask)) {
	Label(label)
	CMPQ(n, U32(uint32(unit)))
	JL(LabelRef("under" + label))
	turn(nil)
	for _, x := range streams {
		ADDQ(U32(uint32(unit*x.size)), x.ptr)
	}
	SUBQ(U32(uint32(unit)), n)
	JMP(LabelRef(label))
	Label("under" + label)
}

// rest writes the last, masked turn over the n elements that remain.
func rest(n GPVirtual, masks func(n GPVirtual) []*mask, turn func(k []*mask)) {
	TESTQ(n, n)
	JZ(LabelRef("done"))
	turn(masks(n))
	Label("done")
}

// narrow returns the mask of loops whose elements are all float32.
func (s isa) narrow(n GPVirtual) []*mask { return []*mask{s.maskFor(n, 4, false)} }

// mixed returns a mask for float32 in half registers and one for float64.
func (s isa) mixed(n GPVirtual) []*mask {
	if s.wide {
		k := s.maskFor(n, 8, false)
		return []*mask{k, k}
	}
	return []*mask{s.maskFor(n, 4, true), s.maskFor(n, 8, false)}
}

// address returns where a parameter or a field lies.
func address(c gotypes.Component) Mem {
	b, err := c.Resolve()
	if err != nil {
		panic(err)
	}
	return b.Addr
}

func pick(k []*mask, i int) *mask {
	if k == nil {
		return nil
	}
	return k[i]
}

func finish() {
	VZEROUPPER()
	RET()
}

// sum writes dst = x + y. Elements of x and y have the given size in bytes: 8, or 4 for float32.
func sum(s isa, name string, xSize, ySize int) {
	s.function(name)
	dst, x, y := open("dst", 8), open("x", xSize), open("y", ySize)
	nan, t := all64bits(s.vec(), nan64), s.vec()
	walk("y", s.lanes(8), []stream{dst, x, y}, s.mixed, func(k []*mask) {
		ahead(k, x, y)
		load := func(from stream) VecVirtual {
			if from.size == 8 {
				return s.column(from, k)
			}
			v := s.vec()
			VCVTPS2PD(s.get(from, s.half(), pick(k, 0)), v)
			return v
		}
		a, b := load(x), load(y)
		VADDPD(b, a, a)
		s.quiet64(a, nan, t)
		s.store(a, dst.mem(), pick(k, 1), 8)
	})
	finish()
}

func shorten(s isa) {
	s.function("shorten")
	dst, x := open("dst", 4), open("x", 8)
	lost := s.zero()
	walk("x", s.lanes(8), []stream{dst, x}, s.mixed, func(k []*mask) {
		ahead(k, x)
		v, back, short := s.vec(), s.vec(), s.half()
		s.load(x.mem(), v, pick(k, 1), 8)
		s.toFloat32(v, short)
		s.store(short, dst.mem(), pick(k, 0), 4)
		VCVTPS2PD(short, back)
		VXORPD(v, back, back)
		VORPD(back, lost, lost)
	})
	s.result(0, lost, 8, VORPD)
	finish()
}

func lengthen(s isa) {
	s.function("lengthen")
	dst, x := open("dst", 8), open("x", 4)
	nan, t := all64bits(s.vec(), nan64), s.vec()
	walk("x", s.lanes(8), []stream{dst, x}, s.mixed, func(k []*mask) {
		ahead(k, dst, x)
		v := s.element(x, k)
		s.quiet64(v, nan, t)
		s.store(v, dst.mem(), pick(k, 1), 8)
	})
	finish()
}

// wholePart returns what writes the instructions that take the whole part from
// the float64 in v, below 2^63, as an int64. What is left in v is the fraction. The
// lanes of zero are +0.
func (s isa) wholePart(zero VecVirtual) func(v VecVirtual) VecVirtual {
	if s.wide {
		return func(v VecVirtual) VecVirtual {
			n, t := s.vec(), s.vec()
			VCVTTPD2QQ(v, n)
			VCVTQQ2PD(n, t)
			VSUBPD(t, v, v)
			return n
		}
	}
	ints := s.toInts()
	return func(v VecVirtual) VecVirtual {
		t := s.vec()
		VROUNDPD(U8(11), v, t)
		VADDPD(zero, t, t) // an int64 knows no -0
		VSUBPD(t, v, v)
		return ints(t)
	}
}

// toInts returns what writes the instructions that turn the integers in t,
// below 2^53 and no -0, into int64. It may overwrite t.
func (s isa) toInts() func(t VecVirtual) VecVirtual {
	if s.wide {
		return func(t VecVirtual) VecVirtual {
			n := s.vec()
			VCVTPD2QQ(t, n)
			return n
		}
	}
	// AVX2 can't convert to int64. Adding 1.5*2^52 to a float64 puts it into the low bits as an
	// integer. The part above 2^26 is converted separately, in the same way.
	high, low := all64(s.vec(), 0x1.8p78), all64(s.vec(), 0x1.8p52)
	return func(t VecVirtual) VecVirtual {
		n, m := s.vec(), s.vec()
		VADDPD(high, t, n)
		VSUBPD(high, n, m)
		VSUBPD(m, t, t)
		VPSUBQ(high, n, n)
		VPSLLQ(U8(26), n, n)
		VADDPD(low, t, t)
		VPSUBQ(low, t, t)
		VPADDQ(t, n, n)
		return n
	}
}

// round writes both forms: with fresh the result is stored, without it is added.
func round(s isa, name string, fresh bool) {
	s.function(name)
	acc, g := open("acc", 8), open("g", 4)
	scale := s.vec()
	VBROADCASTSD(address(Param("scale")), scale)
	nan, t, zero := all64bits(s.vec(), nan64), s.vec(), s.vec()
	VXORPD(zero, zero, zero)
	abs, top, sum := all32bits(s.half(), math.MaxInt32), s.half(), s.vec()
	VXORPS(top, top, top)
	VXORPD(sum, sum, sum)
	ints := s.toInts()
	walk("g", s.lanes(8), []stream{acc, g}, s.mixed, func(k []*mask) {
		ahead(k, acc, g)
		x, y := s.half(), s.vec()
		s.load(g.mem(), x, pick(k, 0), 4)
		VCVTPS2PD(x, y)
		VANDPS(abs, x, x)
		VPMAXUD(x, top, top)
		VMULPD(scale, y, y)
		if s.wide {
			VRNDSCALEPD(U8(8), y, y) // to nearest even
		} else {
			VROUNDPD(U8(8), y, y)
		}
		VADDPD(zero, y, y) // no -0
		into := y
		if !fresh {
			into = s.vec()
			s.load(acc.mem(), into, pick(k, 1), 8)
			VADDPD(y, into, into)
		}
		s.quiet64(into, nan, t)
		s.store(into, acc.mem(), pick(k, 1), 8)
		VPADDQ(ints(y), sum, sum)
	})
	s.result(0, sum, 8, VPADDQ)
	s.result(1, top, 4, VPMAXUD)
	finish()
}

// narrow writes both forms: with divide the product is divided before it is rounded.
// What is added up comes from the register that is narrowed, not from a second look
// at memory.
func narrow(s isa, name string, divide bool) {
	s.function(name)
	dst, x := open("dst", 4), open("x", 8)
	scale, denom, zero, sum := s.vec(), s.vec(), s.vec(), s.vec()
	VBROADCASTSD(address(Param("scale")), scale)
	if divide {
		VBROADCASTSD(address(Param("denom")), denom)
	}
	VXORPD(zero, zero, zero)
	VXORPD(sum, sum, sum)
	nan, t := all32bits(s.half(), nan32), s.half()
	split := s.wholePart(zero)
	walk("x", s.lanes(8), []stream{dst, x}, s.mixed, func(k []*mask) {
		ahead(k, dst, x)
		v, w, r := s.vec(), s.vec(), s.half()
		s.load(x.mem(), v, pick(k, 1), 8)
		VADDPD(zero, v, w)
		VMULPD(scale, w, w)
		if divide {
			VDIVPD(denom, w, w)
		}
		s.toFloat32(w, r)
		s.quiet32(r, nan, t)
		s.store(r, dst.mem(), pick(k, 0), 4)
		n := split(v)
		VPADDQ(n, v, v)
		VPADDQ(v, sum, sum)
	})
	s.result(0, sum, 8, VPADDQ)
	finish()
}

// unit takes whole registers only. An approximate quotient, corrected by its remainder, is the
// correctly rounded one: all 256 are tested.
func unit(s isa) {
	s.function("unit")
	dst, src := open("dst", 4), open("src", 1)
	n := length("src")
	divisor, inverse := s.all32(255), s.all32(1.0/255)
	Label("loop")
	SUBQ(U32(uint32(s.lanes(4))), n)
	JL(LabelRef("done"))
	x, q := s.vec(), s.vec()
	VPMOVZXBD(src.mem(), x)
	VCVTDQ2PS(x, x)
	VMULPS(inverse, x, q)
	VFNMADD231PS(divisor, q, x) // x - 255*q
	VFMADD231PS(inverse, x, q)
	s.store(q, dst.mem(), nil, 4)
	for _, v := range []stream{dst, src} {
		ADDQ(U32(uint32(s.lanes(4)*v.size)), v.ptr)
	}
	JMP(LabelRef("loop"))
	Label("done")
	finish()
}

// momentum writes both forms: with nesterov the step is g + momentum*v.
func momentum(s isa, name string, nesterov bool) {
	e, lr, mu := s.elements(name), s.repeated(Param("lr")), s.repeated(Param("momentum"))
	e.holdNaN()
	e.each("g", func() {
		g, v, w, step := e.read("g"), e.read("v"), e.read("p"), s.vec()
		VMULPS(mu, v, v)
		VADDPS(g, v, v)
		e.quiet(v)
		if nesterov {
			VMULPS(mu, v, step)
			VADDPS(step, g, step)
			VMULPS(lr, step, step)
		} else {
			VMULPS(lr, v, step)
		}
		VSUBPS(step, w, w)
		e.write(e.quiet(w), "p")
		e.write(v, "v")
	})
}

// rmsprop writes both forms: with under, epsilon is added under the root.
func rmsprop(s isa, name string, under bool) {
	e := s.elements(name)
	lr, rho, rest, eps := s.repeated(Param("lr")), s.repeated(Param("rho")), s.repeated(Param("rest")), s.repeated(Param("eps"))
	e.holdNaN()
	e.each("g", func() {
		g, v, w, x := e.read("g"), e.read("v"), e.read("p"), s.vec()
		VMULPS(g, g, x)
		VMULPS(rest, x, x)
		VMULPS(rho, v, v)
		VADDPS(x, v, v)
		if under {
			VADDPS(eps, v, x)
			VSQRTPS(x, x)
		} else {
			VSQRTPS(v, x)
			VADDPS(eps, x, x)
		}
		VDIVPS(x, g, g)
		VMULPS(lr, g, g)
		VSUBPS(g, w, w)
		e.quiet(w)
		e.quiet(v)
		e.write(w, "p")
		e.write(v, "v")
	})
}

// adagrad writes the form with epsilon under the root.
func adagrad(s isa) {
	e := s.elements("adagrad")
	lr, initial, eps := s.repeated(Param("lr")), s.repeated(Param("initial")), s.repeated(Param("eps"))
	e.holdNaN()
	e.each("g", func() {
		g, a, w, x := e.read("g"), e.read("a"), e.read("p"), s.vec()
		VMULPS(g, g, x)
		VADDPS(x, a, a)
		VADDPS(initial, a, x)
		VADDPS(eps, x, x)
		VSQRTPS(x, x)
		VDIVPS(x, g, g)
		VMULPS(lr, g, g)
		VSUBPS(g, w, w)
		e.write(e.quiet(w), "p")
		e.write(e.quiet(a), "a")
	})
}
