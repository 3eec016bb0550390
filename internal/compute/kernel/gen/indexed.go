package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// rowsAhead is the distance, in indices, at which the rows of a table are prefetched.
const rowsAhead = 48

// indexed writes the kernels that move the rows of a table by their indices.
func indexed(s isa) {
	move := func(to, from Mem, x VecVirtual, k *mask) {
		s.load(from, x, k, 4)
		s.store(x, to, k, 4)
	}
	s.function("gatherRows")
	s.eachIndexed(4, func(table, rows Mem, x VecVirtual, k *mask) { move(rows, table, x, k) })
	s.function("scatterRows")
	s.eachIndexed(4, move)

	s.function("addToRows")
	s.addIndexed(4, all32bits(s.vec(), nan32), VADDPS)
	s.function("addToRowsF64")
	s.addIndexed(8, all64bits(s.vec(), nan64), VADDPD)
}

// addIndexed writes the body of a kernel that adds to the rows of a table. Its elements have size bytes.
func (s isa) addIndexed(size int, nan VecVirtual, add func(operands ...Op)) {
	s.eachIndexed(size, func(table, rows Mem, x VecVirtual, k *mask) {
		sum := ofSize(x.Size())
		s.load(table, sum, k, size)
		s.load(rows, x, k, size)
		add(x, sum, sum)
		s.where(size, unordered, sum, sum, lowPart(nan, x.Size()), sum, x)
		s.store(sum, table, k, size)
	})
}

// eachIndexed writes a loop over the indices, of which there is at least one, and over the vectors of their rows.
// turn gets a free register of the size of the vector.
func (s isa) eachIndexed(size int, turn func(table, rows Mem, x VecVirtual, k *mask)) {
	table, rows, indices := open("table", size), open("rows", size), open("indices", 4)
	count, width, rowBytes := length("indices"), integer(Param("width")), GP64()
	IMUL3Q(U8(uint8(size)), width, rowBytes)
	rowOf := func(index Mem) GPVirtual {
		at := GP64()
		MOVLQSX(index, at)
		IMULQ(rowBytes, at)
		ADDQ(table.ptr, at)
		return at
	}

	Label("row")
	CMPQ(count, U8(rowsAhead))
	JLE(LabelRef("prefetched"))
	later := rowOf(indices.at(rowsAhead))
	PREFETCHT0(Mem{Base: later})
	ADDQ(rowBytes, later)
	DECQ(later)
	PREFETCHT0(Mem{Base: later}) // the last byte; the hardware finds the lines in between
	Label("prefetched")

	from, to, left := stream{ptr: rowOf(indices.mem()), size: size}, stream{ptr: GP64(), size: size}, GP64()
	MOVQ(rows.ptr, to.ptr)
	MOVQ(width, left)
	vector := func(bytes uint) func([]*mask) {
		return func(k []*mask) { turn(from.mem(), to.mem(), ofSize(bytes), pick(k, 0)) }
	}
	// A masked vector is slow if it reaches into the next cache line, so short rows get short vectors.
	whole := s.vec().Size()
	for bytes := whole; bytes >= 16; bytes /= 2 {
		repeat(fmt.Sprint("vector", bytes), left, int(bytes)/size, []stream{from, to}, vector(bytes))
	}
	rest(left, func(n GPVirtual) []*mask { return []*mask{s.maskFor(n, size, false)} }, vector(whole))

	ADDQ(rowBytes, rows.ptr)
	ADDQ(U8(4), indices.ptr)
	DECQ(count)
	JNZ(LabelRef("row"))
	finish()
}

// ofSize returns a new vector register of 16, 32 or 64 bytes.
func ofSize(bytes uint) VecVirtual {
	return map[uint]func() VecVirtual{16: XMM, 32: YMM, 64: ZMM}[bytes]()
}

// lowPart returns the first 16, 32 or 64 bytes of a register.
func lowPart(v VecVirtual, bytes uint) Register {
	return map[uint]func() Register{16: v.AsX, 32: v.AsY, 64: v.AsZ}[bytes]()
}
