package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// register is a general or a vector register of arm64: a virtual one until allocate has run.
type register int32

func newRegister(number int, vector bool) register {
	if vector {
		return register(2*number + 1)
	}
	return register(2 * number)
}

func (r register) number() int  { return int(r / 2) }
func (r register) vector() bool { return r%2 == 1 }

// flow says which instruction runs after one.
type flow int

const (
	onward flow = iota
	target      // not an instruction, but its label
	jump
	branch // jumps or falls through
	leave
)

type instruction struct {
	form
	registers []register // one for each placeholder
	roles     string     // the letters of the placeholders
	flow      flow
	label     string
	effect    bool  // it is needed even if its results are not
	fixed     []int // the numbers that the registers must get, if any
}

var scalarMove, vectorMove = goForm("MOVD R{r}, R{w}"), goForm("VMOV V{r}.B16, V{w}.B16")

func (in instruction) isMove() bool { return in.form == scalarMove || in.form == vectorMove }

// rule translates an x86 instruction with these operands.
type rule func(t *translator, o []operand)

// translator collects the arm64 instructions of a function.
//
// Rules compute values: registers that never change once they are set. An x86 register is a variable, to which a value is moved. This
// makes many moves and unused values, and allocate deletes them.
type translator struct {
	code      []instruction
	constants *pool
	count     int // of virtual registers
	variables map[string]register

	// What is known since the last label.
	values   map[string]register // of variables
	computed map[computation]register

	inverses map[register]register // the values of which these are the complement
	scalars  map[register]register // the values whose first 32 bits these have in every lane

	flags, hadFlags bool // the current and the previous x86 instruction have set the condition flags
	needsFlags      bool // the next one reads them
	err             error
}

type computation struct {
	form
	sources [3]register
}

// translate returns the code of a function, with virtual registers.
func translate(f function, constants *pool) ([]instruction, error) {
	t := &translator{
		constants: constants, variables: map[string]register{}, values: map[string]register{}, computed: map[computation]register{},
		inverses: map[register]register{}, scalars: map[register]register{},
	}
	t.assign(poolName, t.compute(goForm("MOVD $%s<>(SB), R{w}", poolName)))
	rules := scalarRules()
	maps.Copy(rules, vectorRules())
	for i, s := range f.body {
		t.hadFlags, t.flags, t.needsFlags = t.flags, false, i+1 < len(f.body) && readsFlags(f.body[i+1].op)
		if s.isLabel() {
			t.code = append(t.code, instruction{flow: target, label: strings.TrimSuffix(s.op, ":"), effect: true})
			clear(t.values)
			clear(t.computed)
		} else if rule, ok := rules[s.op]; ok {
			rule(t, s.operands)
		} else {
			t.fail("no translation: add a rule to scalar.go or vector.go")
		}
		if t.err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", s.line, s.text, t.err)
		}
	}
	return t.code, nil
}

func (t *translator) fail(format string, args ...any) {
	if t.err == nil {
		t.err = fmt.Errorf(format, args...)
	}
}

func (t *translator) fresh(vector bool) register {
	t.count++
	return newRegister(t.count, vector)
}

func (t *translator) move(from, to register) {
	move := scalarMove
	if to.vector() {
		move = vectorMove
	}
	t.code = append(t.code, instruction{form: move, registers: []register{from, to}, roles: "rw"})
}

// copy returns a new register with the contents of r.
func (t *translator) copy(r register) register {
	c := t.fresh(r.vector())
	t.move(r, c)
	return c
}

// emit appends an instruction and returns its results. There is a source for each {r} and {u}; the instruction updates a copy.
func (t *translator) emit(f form, sources ...register) (results []register) {
	in := instruction{form: f}
	for _, at := range placeholder.FindAllStringIndex(f.text, -1) {
		var r register
		switch f.text[at[0]+1] {
		case 'r':
			r, sources = sources[0], sources[1:]
		case 'u':
			r, sources = t.copy(sources[0]), sources[1:]
			results = append(results, r)
		case 'w':
			r = t.fresh(f.text[at[0]-1] != 'R')
			results = append(results, r)
		}
		in.registers, in.roles = append(in.registers, r), in.roles+f.text[at[0]+1:at[0]+2]
	}
	in.effect = len(results) == 0
	t.code = append(t.code, in)
	return results
}

// last returns the instruction that was appended last.
func (t *translator) last() *instruction { return &t.code[len(t.code)-1] }

// compute returns the result of an instruction that depends on its sources alone.
func (t *translator) compute(f form, sources ...register) register {
	c := computation{form: f}
	copy(c.sources[:], sources)
	if _, ok := t.computed[c]; !ok {
		t.computed[c] = t.emit(f, sources...)[0]
	}
	return t.computed[c]
}

func (t *translator) variable(name string, vector bool) register {
	if _, ok := t.variables[name]; !ok {
		t.variables[name] = t.fresh(vector)
	}
	return t.variables[name]
}

// value returns the current value of a variable.
func (t *translator) value(name string, vector bool) register {
	if _, ok := t.values[name]; !ok {
		t.values[name] = t.copy(t.variable(name, vector))
	}
	return t.values[name]
}

func (t *translator) assign(name string, value register) {
	t.values[name] = value
	t.move(value, t.variable(name, value.vector()))
}

// An x86 register has more variables than its contents: what an address or a masked move would need of it. They are set together, so
// that a loop which only reads the register computes nothing.

func scaledName(name string, scale int) string {
	if scale == 1 {
		return name
	}
	return fmt.Sprintf("%s*%d", name, scale)
}

func halfName(name string, half int) string { return fmt.Sprintf("%s.%d", name, half) }
func wordsName(name string) string          { return name + ".words" }

// setGeneral sets a general register, and its multiples.
func (t *translator) setGeneral(name string, value register) {
	t.assign(name, value)
	for shift := 1; shift <= 3; shift++ {
		t.assign(scaledName(name, 1<<shift), t.compute(goForm("LSL $%d, R{r}, R{w}", shift), value))
	}
}

// setVector sets the halves of a vector register, and the number of 32-bit words that it selects if it is a mask. As on x86, a single
// half clears the upper one.
func (t *translator) setVector(name string, halves ...register) {
	if len(halves) == 1 {
		halves = append(slices.Clip(halves), t.compute(zeros))
	}
	for i, h := range halves {
		t.assign(halfName(name, i), h)
	}
	sum := t.compute(addv, t.compute(add, halves...))
	t.assign(wordsName(name), t.compute(goForm("NEGW R{r}, R{w}"), t.compute(goForm("FMOVS F{r}, R{w}"), sum)))
}
