package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// The constants of kernel/winograd_transform.go.
const (
	pointA, pointB = 0.625, 1.5

	squareA, squareB = pointA * pointA, pointB * pointB
	cubeA, cubeB     = squareA * pointA, squareB * pointB

	weight0 = 1 / (squareA * squareB)
	weightA = 1 / (2 * squareA * (squareA - squareB))
	weightB = 1 / (2 * squareB * (squareB - squareA))
)

// linear is the body of a transform. Its operations return new registers.
type linear struct {
	isa
	dst, src side
	numbers  map[float32]VecVirtual
}

// side addresses the six elements of a vector.
type side struct{ low, high, step, next GPVirtual }

func (a side) at(k int) Mem {
	m := Mem{Base: a.low}
	if k >= 3 {
		m.Base = a.high
	}
	if k%3 > 0 {
		m.Index, m.Scale = a.step, uint8(k%3)
	}
	return m
}

// openSide loads the arguments of dst or src. next is from the end of n vectors to the start of the following ones.
func openSide(name string, n GPVirtual) side {
	a := side{open(name, 4).ptr, GP64(), integer(Param(name + "Step")), integer(Param(name + "Next"))}
	SUBQ(n, a.next)
	SHLQ(U8(2), a.next)
	SHLQ(U8(2), a.step)
	LEAQ(Mem{Base: a.low, Index: a.step, Scale: 2}, a.high)
	ADDQ(a.step, a.high)
	return a
}

// transform writes a function of the type kernel.transform. The body may use the given numbers, which stay in registers, and their negatives.
func (s isa) transform(name string, numbers []float32, body func(l linear)) {
	s.function(name)
	n, count, left := integer(Param("n")), Load(Param("count"), GP64()), GP64()
	l := linear{s, openSide("dst", n), openSide("src", n), map[float32]VecVirtual{}}
	for _, x := range numbers {
		l.numbers[x] = s.all32(x)
	}
	Label("next")
	MOVQ(n, left)
	Label("vectors")
	body(l)
	for _, p := range []GPVirtual{l.dst.low, l.dst.high, l.src.low, l.src.high} {
		ADDQ(U32(uint32(4*s.lanes(4))), p)
	}
	SUBQ(U32(uint32(s.lanes(4))), left)
	JG(LabelRef("vectors"))
	for _, a := range []side{l.dst, l.src} {
		ADDQ(a.next, a.low)
		ADDQ(a.next, a.high)
	}
	DECQ(count)
	JNZ(LabelRef("next"))
	finish()
}

func (l linear) get(m Mem) VecVirtual {
	v := l.vec()
	VMOVUPS(m, v)
	return v
}

func (l linear) x(k int) VecVirtual      { return l.get(l.src.at(k)) }
func (l linear) put(k int, v VecVirtual) { VMOVUPS(v, l.dst.at(k)) }

// putQuiet is put with the canonical NaN. It overwrites v.
func (l linear) putQuiet(k int, v VecVirtual) {
	l.quiet32(v, all32bits(l.vec(), nan32), l.vec())
	l.put(k, v)
}

func (l linear) add(x, y VecVirtual) VecVirtual {
	v := l.vec()
	VADDPS(y, x, v)
	return v
}

// pair returns the sum and the difference of the elements of two opposite points.
func (l linear) pair(k int) (sum, diff VecVirtual) {
	x, y, diff := l.x(k), l.x(k+1), l.vec()
	VSUBPS(y, x, diff)
	return l.add(x, y), diff
}

func (l linear) number(c float32) VecVirtual {
	if v, ok := l.numbers[c]; ok {
		return v
	}
	return l.all32(c)
}

func (l linear) mul(c float32, x VecVirtual) VecVirtual {
	v := l.vec()
	VMULPS(l.number(c), x, v)
	return v
}

// addTo is y += c·x, and returns y.
func (l linear) addTo(c float32, x, y VecVirtual) VecVirtual {
	if v, ok := l.numbers[-c]; ok {
		VFNMADD231PS(v, x, y)
	} else {
		VFMADD231PS(l.number(c), x, y)
	}
	return y
}

func (l linear) fma(c float32, x, y VecVirtual) VecVirtual {
	v := l.vec()
	VMOVAPS(y, v)
	return l.addTo(c, x, v)
}

// opposite writes even ± c·odd to elements k and k+1. It overwrites even.
func (l linear) opposite(k int, c float32, even, odd VecVirtual) {
	l.put(k, l.fma(c, odd, even))
	l.put(k+1, l.addTo(-c, odd, even))
}

func winograd(s isa) {
	const product, sum = squareA * squareB, squareA + squareB
	s.transform("winogradInput", []float32{product, sum, squareA, squareB, pointA, pointB}, func(l linear) {
		x1, x2, x3, x4 := l.x(1), l.x(2), l.x(3), l.x(4)
		l.put(0, l.addTo(product, l.x(0), l.fma(-sum, x2, x4)))
		l.put(5, l.addTo(product, x1, l.addTo(-sum, x3, l.x(5))))
		l.opposite(1, pointA, l.fma(-squareB, x2, x4), l.fma(-squareB, x1, x3))
		l.opposite(3, pointB, l.addTo(-squareA, x2, x4), l.addTo(-squareA, x1, x3))
	})
	s.transform("winogradInputGrad", []float32{product, -sum, squareA, squareB, pointA, pointB}, func(l linear) {
		sumA, diffA := l.pair(1)
		sumB, diffB := l.pair(3)
		x0 := l.x(0)
		l.putQuiet(0, l.addTo(product, x0, l.get(l.dst.at(0))))
		l.putQuiet(2, l.addTo(-squareA, sumB, l.addTo(-squareB, sumA, l.mul(-sum, x0))))
		l.putQuiet(4, l.add(l.add(sumA, sumB), x0))
		x5 := l.x(5)
		l.putQuiet(1, l.addTo(-squareA*pointB, diffB, l.addTo(-squareB*pointA, diffA, l.addTo(product, x5, l.get(l.dst.at(1))))))
		l.putQuiet(3, l.addTo(pointB, diffB, l.addTo(pointA, diffA, l.mul(-sum, x5))))
		l.putQuiet(5, x5)
	})
	s.transform("winogradOutput", []float32{pointA, pointB, squareA, squareB, cubeA, cubeB}, func(l linear) {
		sumA, diffA := l.pair(1)
		sumB, diffB := l.pair(3)
		l.putQuiet(0, l.add(l.add(sumA, sumB), l.x(0)))
		l.putQuiet(1, l.addTo(pointB, diffB, l.mul(pointA, diffA)))
		l.putQuiet(2, l.addTo(squareB, sumB, l.mul(squareA, sumA)))
		l.putQuiet(3, l.addTo(cubeB, diffB, l.addTo(cubeA, diffA, l.x(5))))
	})
	s.transform("winogradOutputGrad", []float32{pointA, pointB, squareA, squareB}, func(l linear) {
		x0, x1, x2, x3 := l.x(0), l.x(1), l.x(2), l.x(3)
		l.put(0, x0)
		l.put(5, x3)
		l.opposite(1, pointA, l.fma(squareA, x2, x0), l.fma(squareA, x3, x1))
		l.opposite(3, pointB, l.addTo(squareB, x2, x0), l.addTo(squareB, x3, x1))
	})
	s.transform("winogradTaps", []float32{weight0, weightA, weightB, squareA, squareB, weightA * pointA, weightB * pointB}, func(l linear) {
		x0, x1, x2 := l.x(0), l.x(1), l.x(2)
		l.put(0, l.mul(weight0, x0))
		l.put(5, x2)
		l.opposite(1, weightA*pointA, l.mul(weightA, l.fma(squareA, x2, x0)), x1)
		l.opposite(3, weightB*pointB, l.mul(weightB, l.addTo(squareB, x2, x0)), x1)
	})
	s.transform("winogradTapsGrad", []float32{weight0, weightA, weightB, weightA * pointA, weightB * pointB}, func(l linear) {
		sumA, diffA := l.pair(1)
		sumB, diffB := l.pair(3)
		l.putQuiet(0, l.addTo(weightB, sumB, l.addTo(weightA, sumA, l.mul(weight0, l.x(0)))))
		l.putQuiet(1, l.addTo(weightB*pointB, diffB, l.mul(weightA*pointA, diffA)))
		l.putQuiet(2, l.addTo(weightB*squareB, sumB, l.addTo(weightA*squareA, sumA, l.x(5))))
	})
}
