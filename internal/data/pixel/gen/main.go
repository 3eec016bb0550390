// Command gen writes the assembly of package pixel, for AVX2:
//
//	go generate ./internal/data/pixel
//
// It lives in a module of its own, so that building dlnode needs no assembler library. The loops follow the portable code.
package main

import (
	"fmt"
	"slices"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

func main() {
	inverseDCT()
	toRGB("toRGB1", 0)
	toRGB("toRGB2", 1)
	resizeRGB()
	addRows()
	Generate()
}

var constants = map[string]Mem{}

// words returns memory with these values.
func words(name string, values ...uint32) Mem {
	m, ok := constants[name]
	if !ok {
		m = GLOBL(name, RODATA|NOPTR)
		for i, v := range values {
			DATA(4*i, U32(v))
		}
		constants[name] = m
	}
	return m
}

// all returns a vector constant with v in every 32-bit lane.
func all(v int32) Mem {
	return words(fmt.Sprintf("all%08x", uint32(v)), slices.Repeat([]uint32{uint32(v)}, 8)...)
}

// finish ends a function that has used the upper halves of registers.
func finish() {
	VZEROUPPER()
	RET()
}

// add returns x + y in a new register; sub returns x - y.
func add(x, y VecVirtual) VecVirtual {
	z := YMM()
	VPADDD(y, x, z)
	return z
}

func sub(x, y VecVirtual) VecVirtual {
	z := YMM()
	VPSUBD(y, x, z)
	return z
}
