package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
)

// prefetch asks for the cache lines of n bytes, n > 0.
func prefetch(s isa) {
	s.function("prefetch")
	at, end := Load(Param("at"), GP64()), Load(Param("n"), GP64())
	ADDQ(at, end)
	ANDQ(I8(-64), at)
	Label("line")
	PREFETCHT0(Mem{Base: at})
	ADDQ(U8(64), at)
	CMPQ(at, end)
	JB(LabelRef("line"))
	RET()
}
