package main

import "strings"

// conditions are those of x86 after a subtraction, by the names that arm64 has for them.
var conditions = map[string]string{
	"E": "EQ", "EQ": "EQ", "Z": "EQ", "NE": "NE", "NZ": "NE", "L": "LT", "LT": "LT", "LE": "LE", "G": "GT", "GT": "GT", "GE": "GE",
	"B": "LO", "BE": "LS", "A": "HI", "AE": "HS",
}

func readsFlags(op string) bool {
	return op[0] == 'J' && conditions[op[1:]] != "" || strings.HasPrefix(op, "CMOV")
}

// scalarRules returns the rules of the instructions on general registers, and of jumps.
func scalarRules() map[string]rule {
	rules := map[string]rule{
		"RET":        func(t *translator, _ []operand) { t.goTo(leave, "RET", "") },
		"JMP":        func(t *translator, o []operand) { t.goTo(jump, "JMP", o[0].name) },
		"LEAQ":       func(t *translator, o []operand) { t.put(o[1], 8, t.pointer(o[0])) },
		"MOVB":       moveScalar(1),
		"MOVBLZX":    moveScalar(1),
		"MOVLQSX":    chain(4, "SXTW R{r}, R{w}"),
		"TZCNTQ":     chain(8, "RBIT R{r}, R{w}", "CLZ R{r}, R{w}"),
		"BSRQ":       chain(8, "CLZ R{r}, R{w}", "EOR $63, R{r}, R{w}"),
		"NEGQ":       chain(8, "NEG R{r}, R{w}"),
		"INCQ":       withConstant(arithmetic("ADD", 8), func(int64) int64 { return 1 }),
		"DECQ":       withConstant(arithmetic("SUB", 8), func(int64) int64 { return 1 }),
		"BTRQ":       withConstant(arithmetic("AND", 8), func(bit int64) int64 { return ^(1 << bit) }),
		"SHLXQ":      arithmetic("LSL", 8),
		"SHRXQ":      arithmetic("LSR", 8),
		"IMULQ":      arithmetic("MUL", 8),
		"IMUL3Q":     arithmetic("MUL", 8),
		"BZHIQ":      keepLowBits,
		"CRC32Q":     arithmetic("CRC32CX", 8),
		"CRC32L":     arithmetic("CRC32C", 4),
		"PREFETCHT0": prefetch("PLDL1KEEP"),
		"PREFETCHT1": prefetch("PLDL2KEEP"),
	}
	for suffix, size := range map[string]int{"L": 4, "Q": 8} {
		for x86, arm := range map[string]string{"ADD": "ADD", "SUB": "SUB", "AND": "AND", "OR": "ORR", "XOR": "EOR", "SHL": "LSL", "SHR": "LSR"} {
			rules[x86+suffix] = arithmetic(arm, size)
		}
		rules["MOV"+suffix], rules["CMP"+suffix], rules["TEST"+suffix] = moveScalar(size), compareScalars(size), test(size)
	}
	for x86, arm := range conditions {
		rules["J"+x86] = func(t *translator, o []operand) { t.branchIf(t.condition(arm), o[0].name) }
		rules["CMOVQ"+x86] = func(t *translator, o []operand) {
			t.put(o[1], 8, t.emit(goForm("CSEL %s, R{r}, R{r}, R{w}", t.condition(arm)), t.get(o[0], 8), t.get(o[1], 8))[0])
		}
	}
	return rules
}

func (t *translator) goTo(f flow, op, label string) {
	t.code = append(t.code, instruction{form: form{text: strings.TrimSpace(op + " " + label)}, flow: f, label: label, effect: true})
}

// branchIf joins a comparison with 0 and its branch in one instruction.
func (t *translator) branchIf(condition, label string) {
	op := map[string]string{"EQ": "CBZ", "NE": "CBNZ"}[condition]
	if in := t.last(); op != "" && in.text == "CMP $0, R{r}" {
		in.form, in.flow, in.label = goForm("%s R{r}, %s", op, label), branch, label
		return
	}
	t.goTo(branch, "B"+condition, label)
}

func (t *translator) condition(name string) string {
	if !t.hadFlags {
		t.fail("the instruction before a condition must be CMP, TEST, AND, SUB, DEC or VPTEST")
	}
	return name
}

// get returns the value of an integer operand of so many bytes.
func (t *translator) get(o operand, size int) register {
	switch o.kind {
	case immediate:
		return t.compute(goForm("MOVD $%d, R{w}", o.value))
	case memory:
		return t.load(o, size, false)[0]
	case general:
	default:
		t.fail("%s is no register of 32 or 64 bits", o.name)
	}
	return t.value(o.name, false)
}

func (t *translator) put(o operand, size int, value register) {
	if o.kind == memory {
		t.store(o, size, value)
	} else {
		t.setGeneral(o.name, value)
	}
}

// sized returns the name of an operation on 4 or 8 bytes.
func sized(op string, size int) string {
	if size == 4 {
		return op + "W"
	}
	return op
}

func moveScalar(size int) rule {
	return func(t *translator, o []operand) {
		value := t.get(o[0], size)
		if size == 4 && o[0].kind != memory && o[1].kind != memory {
			value = t.compute(goForm("MOVWU R{r}, R{w}"), value)
		}
		t.put(o[1], size, value)
	}
}

// chain passes the first operand, of so many bytes, through some instructions into the last operand.
func chain(size int, texts ...string) rule {
	return func(t *translator, o []operand) {
		value := t.get(o[0], size)
		for _, text := range texts {
			value = t.compute(form{text: text}, value)
		}
		t.put(o[len(o)-1], 8, value)
	}
}

// arithmetic sets the last operand to "second op first".
func arithmetic(op string, size int) rule {
	return func(t *translator, o []operand) {
		if op == "EOR" && o[0] == o[1] {
			t.put(o[1], size, t.get(operand{kind: immediate}, size))
			return
		}
		name, sources := op, []register{t.get(o[1], size)}
		if t.flags = op == "SUB" && t.needsFlags; t.flags {
			name = "SUBS"
		}
		f := goForm("%s $%d, R{r}, R{w}", sized(name, size), o[0].value)
		if o[0].kind != immediate || op == "MUL" {
			f, sources = goForm("%s R{r}, R{r}, R{w}", sized(name, size)), []register{t.get(o[0], size), sources[0]}
		}
		value := t.emit(f, sources...)[0]
		t.last().effect = t.flags
		if op == "AND" && t.needsFlags {
			t.compareWithZero(value, size)
		}
		t.put(o[len(o)-1], size, value)
	}
}

// withConstant applies a rule to a constant, which f derives from the first operand, and to the last operand.
func withConstant(r rule, f func(first int64) int64) rule {
	return func(t *translator, o []operand) {
		r(t, []operand{{kind: immediate, value: f(o[0].value)}, o[len(o)-1]})
	}
}

func compareScalars(size int) rule {
	return func(t *translator, o []operand) {
		if o[1].kind == immediate {
			t.emit(goForm("%s $%d, R{r}", sized("CMP", size), o[1].value), t.get(o[0], size))
		} else {
			t.emit(goForm("%s R{r}, R{r}", sized("CMP", size)), t.get(o[1], size), t.get(o[0], size))
		}
		t.flags = true
	}
}

// test compares the bits that two operands have in common with 0.
func test(size int) rule {
	return func(t *translator, o []operand) {
		value := t.get(o[0], size)
		if o[0] != o[1] {
			value = t.compute(goForm("AND R{r}, R{r}, R{w}"), value, t.get(o[1], size))
		}
		t.compareWithZero(value, size)
	}
}

func (t *translator) compareWithZero(value register, size int) {
	t.emit(goForm("%s $0, R{r}", sized("CMP", size)), value)
	t.flags = true
}

// keepLowBits is BZHIQ for fewer than 64 bits.
func keepLowBits(t *translator, o []operand) {
	high := t.compute(goForm("LSL R{r}, R{r}, R{w}"), t.get(o[0], 8), t.get(operand{kind: immediate, value: -1}, 8))
	t.put(o[2], 8, t.compute(goForm("BIC R{r}, R{r}, R{w}"), high, t.get(o[1], 8)))
}

func prefetch(kind string) rule {
	return func(t *translator, o []operand) {
		a := t.address(o[0], 16)
		t.emit(goForm("PRFM %s, %s", a.text, kind), a.registers...)
	}
}
