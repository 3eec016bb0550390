package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// localsAt is the offset of a function's local memory from the stack pointer, where arm64 saves the return address.
const localsAt = 16

// address is a memory operand in Go's syntax, with the registers of its placeholders.
type address struct {
	text      string
	registers []register
}

// offset returns a register plus a constant.
func (t *translator) offset(r register, by int64) register {
	if by == 0 {
		return r
	}
	return t.compute(goForm("ADD $%d, R{r}, R{w}", by), r)
}

// base returns the address of a memory operand without its displacement.
func (t *translator) base(m operand) register {
	var base register
	switch m.base {
	case "SB":
		base = t.offset(t.value(poolName, false), t.constants.add(t.constants.data[m.name]))
	case "SP":
		base = t.compute(goForm("ADD $%d, RSP, R{w}", localsAt))
	default:
		base = t.value(m.base, false)
	}
	if m.index == "" {
		return base
	}
	return t.compute(goForm("ADD R{r}<<%d, R{r}, R{w}", bits.TrailingZeros(uint(m.scale))), t.value(m.index, false), base)
}

// pointer returns the address of a memory operand.
func (t *translator) pointer(m operand) register {
	if m.base == "FP" {
		return t.compute(goForm("MOVD $%s+%d(FP), R{w}", m.name, m.value))
	}
	return t.offset(t.base(m), m.value)
}

// address returns the operand of a load or a store of so many bytes. arm64 adds either an index or a displacement to a base. Scalars
// keep the index, since those of a step of a product share their displacement; vectors keep the displacement.
func (t *translator) address(m operand, size int) address {
	switch {
	case m.base == "FP" && size <= 8:
		return address{text: fmt.Sprintf("%s+%d(FP)", m.name, m.value)}
	case m.base == "FP":
		return address{"(R{r})", []register{t.pointer(m)}}
	case m.base == "SP" && m.index == "":
		return address{text: fmt.Sprintf("%d(RSP)", localsAt+m.value)}
	case m.index != "" && size <= 8:
		index := t.value(scaledName(m.index, m.scale), false)
		m.index = ""
		return address{"(R{r})(R{r})", []register{t.pointer(m), index}}
	}
	return address{fmt.Sprintf("%d(R{r})", m.value), []register{t.base(m)}}
}

// transfer is how to load and store some bytes. In registers, ? stands for the placeholder.
type transfer struct{ load, store, registers string }

var (
	generalTransfers = map[int]transfer{1: {"MOVBU", "MOVB", "R?"}, 4: {"MOVWU", "MOVW", "R?"}, 8: {"MOVD", "MOVD", "R?"}}
	vectorTransfers  = map[int]transfer{
		4: {"FMOVS", "FMOVS", "F?"}, 8: {"FMOVD", "FMOVD", "F?"}, 16: {"FMOVQ", "FMOVQ", "F?"}, 32: {"FLDPQ", "FSTPQ", "(F?, F?)"},
	}
)

// load reads so many bytes into general or vector registers, and clears the rest of them.
func (t *translator) load(m operand, size int, vector bool) []register {
	how := generalTransfers[size]
	if vector {
		how = vectorTransfers[size]
	}
	if vector && m.base == "SB" {
		var halves []register
		for part := range slices.Chunk(t.data(m, size), 16) {
			halves = append(halves, t.constant(part))
		}
		return halves
	}
	a := t.address(m, size)
	return t.emit(goForm("%s %s, %s", how.load, a.text, strings.ReplaceAll(how.registers, "?", "{w}")), a.registers...)
}

func (t *translator) store(m operand, size int, values ...register) {
	how := generalTransfers[size]
	if values[0].vector() {
		how = vectorTransfers[size]
	}
	a := t.address(m, size)
	t.emit(goForm("%s %s, %s", how.store, strings.ReplaceAll(how.registers, "?", "{r}"), a.text), slices.Concat(values, a.registers)...)
}

// data returns the bytes at a read-only symbol.
func (t *translator) data(m operand, size int) []byte {
	return t.constants.data[m.name][m.value:][:size]
}

// constant loads up to 16 bytes, followed by zeros. It never reuses an earlier load, which would hold a register that the x86 code
// has freed.
func (t *translator) constant(b []byte) register {
	at := t.constants.add(append(slices.Clip(b), make([]byte, 16-len(b))...))
	return t.emit(goForm("FMOVQ %d(R{r}), F{w}", at), t.value(poolName, false))[0]
}

// words loads a constant whose 32-bit lanes are f(0) to f(3).
func (t *translator) words(f func(lane int) uint32) register {
	var b []byte
	for lane := range 4 {
		b = binary.LittleEndian.AppendUint32(b, f(lane))
	}
	return t.constant(b)
}

const poolName = "constants"

// pool holds all constants of a file in one symbol, so that one instruction loads any of them.
type pool struct {
	data  map[string][]byte // the symbols of the x86 file
	bytes []byte
}

// add returns the offset of b in the pool, a multiple of 16.
func (p *pool) add(b []byte) int64 {
	at := 0
	for at < len(p.bytes) && !bytes.HasPrefix(p.bytes[at:], b) {
		at += 16
	}
	if at == len(p.bytes) {
		p.bytes = slices.Concat(p.bytes, b, make([]byte, -len(b)&15))
	}
	return int64(at)
}

func (p *pool) write(b *strings.Builder) {
	b.WriteString("\n")
	for at := 0; at < len(p.bytes); at += 8 {
		fmt.Fprintf(b, "DATA %s<>+%d(SB)/8, $0x%016x\n", poolName, at, binary.LittleEndian.Uint64(p.bytes[at:]))
	}
	fmt.Fprintf(b, "GLOBL %s<>(SB), RODATA|NOPTR, $%d\n", poolName, len(p.bytes))
}

// maskedMove is a subroutine that loads or stores the first 0 to 8 words of two vector registers, since NEON has no masks. It touches
// no other memory, and a load clears the other words.
type maskedMove string

const (
	loadFirst  maskedMove = "loadFirst"
	storeFirst maskedMove = "storeFirst"
)

// The registers of a maskedMove. It changes no others but R27, the assembler's temporary.
const (
	maskedPointer = 25
	maskedWords   = 26
	maskedLow     = 30
	maskedHigh    = 31
)

func (m maskedMove) symbol() string { return string(m) + "<>(SB)" }

// masked calls a maskedMove, and returns the halves that it loads.
func (t *translator) masked(m maskedMove, at, mask operand, stored ...register) []register {
	sources := slices.Concat([]register{t.pointer(at), t.value(wordsName(mask.name), false)}, stored)
	for i, r := range sources {
		sources[i] = t.copy(r)
	}
	vectors := ", V{w}, V{w}"
	if m == storeFirst {
		vectors = strings.Repeat(", V{r}", len(stored))
	}
	loaded := t.emit(goForm("CALL %s // R{r}, R{r}%s", m.symbol(), vectors), sources...)
	t.last().fixed = []int{maskedPointer, maskedWords, maskedLow, maskedHigh}
	for i, r := range loaded {
		loaded[i] = t.copy(r)
	}
	return loaded
}

// write prints the subroutine: a decision by each bit of the number of words, and straight code for each number.
func (m maskedMove) write(b *strings.Builder) {
	fmt.Fprintf(b, "\n// %s moves R%d words between (R%d) and V%d, V%d.\n", m, maskedWords, maskedPointer, maskedLow, maskedHigh)
	fmt.Fprintf(b, "TEXT %s, NOSPLIT|NOFRAME, $0-0\n", m.symbol())
	for n := range 9 {
		if n > 0 {
			fmt.Fprintf(b, "\nfrom%d:\n", n)
		}
		for bit := min(bits.TrailingZeros(uint(n)), 4) - 1; bit >= 0 && n < 8; bit-- {
			fmt.Fprintf(b, "\tTBNZ $%d, R%d, from%d\n", bit, maskedWords, n+1<<bit)
		}
		m.writeHalf(b, maskedLow, 0, min(n, 4))
		m.writeHalf(b, maskedHigh, 16, max(n-4, 0))
		b.WriteString("\tRET\n")
	}
}

// writeHalf prints the move of 0 to 4 words of register v.
func (m maskedMove) writeHalf(b *strings.Builder, v, offset, words int) {
	line := func(load, store, memory, register string) {
		if m == loadFirst {
			fmt.Fprintf(b, "\t%s %s, %s\n", load, memory, register)
		} else {
			fmt.Fprintf(b, "\t%s %s, %s\n", store, register, memory)
		}
	}
	if words > 0 {
		how := vectorTransfers[4<<(bits.Len(uint(words))-1)]
		line(how.load, how.store, fmt.Sprintf("%d(R%d)", offset, maskedPointer), fmt.Sprintf("F%d", v))
	} else if m == loadFirst {
		fmt.Fprintf(b, "\tVMOVI $0, V%d.B16\n", v)
	}
	if words == 3 {
		fmt.Fprintf(b, "\tADD $%d, R%d, R27\n", offset+8, maskedPointer)
		line("VLD1", "VST1", "(R27)", fmt.Sprintf("V%d.S[2]", v))
	}
}
