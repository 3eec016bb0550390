// Package ptx writes kernels in PTX, the assembly language that NVIDIA's driver compiles.
//
// A [Kernel] is built by calling the methods of its values. Each pure instruction is written once, in the outermost
// loop that has its operands, and not at all if nothing uses it. There are no branches apart from loops: a load or a
// store has a guard instead. An [Index] is a sum that is simplified before it becomes instructions, so neighboring
// accesses become one of 16 bytes.
//
// Every floating-point instruction states its rounding. That forbids the driver to fuse a product and a sum.
package ptx

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/card"
)

// Header begins a module. Compute capability 8.0 is the first with a maximum that propagates NaN.
const Header = ".version 7.0\n.target sm_80\n.address_size 64\n.extern .shared .align 16 .b8 tile[];\n"

// MostParams is the number of parameters that fit into the 4 KiB of a launch.
const MostParams = 512

// WarpSize is the number of threads that execute together.
const WarpSize = 32

// A Kernel is the code of one entry point.
type Kernel struct {
	// Resident is the number of blocks that should fit in a multiprocessor. It limits the registers.
	Resident int

	threads     int
	params      int
	sharedBytes int
	labels      int
	registers   []register // the first stands for constants
	scopes      []*scope   // the open ones, outermost first
}

type register struct {
	typ      Type
	depth    int       // of the scope that defines it
	source   *line     // the load that defines it
	division *division // of which it is the remainder
}

// A scope is the body of the kernel or of a loop.
type scope struct {
	lines  []*line
	known  map[string][]Value // the results of its pure instructions, and what Remember has stored
	stores map[string]*[quad]*line
}

// A line is an instruction. One without results has an effect, and is always kept.
type line struct {
	results  []Value
	operands []Value
	text     string
	load     *load // replaces text
}

// New returns an empty kernel for blocks of so many threads.
func New(threads int) *Kernel {
	k := &Kernel{threads: threads, registers: make([]register, 1)}
	k.open()
	return k
}

// Threads returns the size of a block.
func (k *Kernel) Threads() int { return k.threads }

func (k *Kernel) open() {
	k.scopes = append(k.scopes, &scope{known: map[string][]Value{}, stores: map[string]*[quad]*line{}})
}

func (k *Kernel) depth() int { return len(k.scopes) - 1 }

func (k *Kernel) depthOf(values ...Value) (depth int) {
	for _, v := range values {
		depth = max(depth, k.registers[v.reg].depth)
	}
	return depth
}

func (k *Kernel) newRegister(t Type, depth int) Value {
	k.registers = append(k.registers, register{typ: t, depth: depth})
	return Value{k: k, typ: t, reg: len(k.registers) - 1}
}

func (k *Kernel) append(depth int, l *line) *line {
	k.scopes[depth].lines = append(k.scopes[depth].lines, l)
	return l
}

func list(values []Value) string {
	names := make([]string, len(values))
	for i, v := range values {
		names[i] = v.String()
	}
	return strings.Join(names, ", ")
}

// pure returns the result of an instruction that depends only on its operands.
func (k *Kernel) pure(name string, t Type, operands ...Value) Value {
	return k.define(name, t, list(operands), operands)
}

func (k *Kernel) define(name string, t Type, source string, operands []Value) Value {
	depth, key := k.depthOf(operands...), name+" "+source
	results := k.scopes[depth].known[key]
	if results == nil {
		results = []Value{k.newRegister(t, depth)}
		k.scopes[depth].known[key] = results
		text := name + " " + results[0].String() + ", " + source
		k.append(depth, &line{results: results, operands: operands, text: text})
	}
	return results[0].As(t)
}

// effect appends an instruction that stays where it is.
func (k *Kernel) effect(text string, operands ...Value) *line {
	return k.append(k.depth(), &line{operands: operands, text: text})
}

// Remember returns the value that compute has returned for the key, in this loop or around it.
func (k *Kernel) Remember(key string, compute func() Value) Value {
	for _, s := range k.scopes {
		if known := s.known[key]; known != nil {
			return known[0]
		}
	}
	v := compute()
	k.scopes[k.depth()].known[key] = []Value{v}
	return v
}

// Param adds a parameter, which is an address in global memory.
func (k *Kernel) Param() Value {
	k.params++
	return k.define("ld.param.u64", U64, fmt.Sprintf("[p%d]", k.params-1), nil)
}

// Thread returns the number of the thread within its block.
func (k *Kernel) Thread() Index { return Atom(k.define("mov.u32", S32, "%tid.x", nil), k.threads) }

// Block returns the number of the block, in a launch of so many.
func (k *Kernel) Block(blocks int) Index {
	return Atom(k.define("mov.u32", S32, "%ctaid.x", nil), blocks)
}

// Barrier waits for all threads of the block.
func (k *Kernel) Barrier() { k.effect("bar.sync 0") }

// FromLane returns x of the thread whose number differs in the bits of mask. All threads of a block must execute it.
func (k *Kernel) FromLane(x Value, mask int) Value {
	if x.typ.bits() == 64 {
		low, high := k.FromLane(x.As(U64).To(U32), mask), k.FromLane(x.As(U64).Shr(32).To(U32), mask)
		return high.To(U64).Shl(32).Or(low.To(U64)).As(x.typ)
	}
	x, result := k.inRegister(x), k.newRegister(x.typ, k.depth())
	k.effect(fmt.Sprintf("shfl.sync.bfly.b32 %v, %v, %d, 31, -1", result, x, mask), x, result)
	return result
}

func (k *Kernel) inRegister(x Value) Value {
	if x.reg != 0 {
		return x
	}
	return k.pure("mov"+x.typ.suffix(), x.typ, x)
}

// A Variable is a register that a loop changes. It is no predicate.
type Variable struct{ v Value }

// Variable returns a new variable.
func (k *Kernel) Variable(initial Value) Variable {
	v := Variable{k.newRegister(initial.typ, k.depth())}
	v.Set(initial)
	return v
}

// Set changes the variable.
func (v Variable) Set(x Value) {
	v.v.k.effect(fmt.Sprintf("mov%s %v, %v", x.typ.suffix(), v.v, x), v.v, x)
}

// Get returns the present value.
func (v Variable) Get() Value {
	k := v.v.k
	x := k.newRegister(v.v.typ, k.depth())
	k.append(k.depth(), &line{results: []Value{x}, text: fmt.Sprintf("mov%s %v, %v", x.typ.suffix(), x, v.v)})
	return x
}

// Variables are several variables.
type Variables []Variable

// Variables returns a new variable for each value.
func (k *Kernel) Variables(initial []Value) (all Variables) {
	for _, x := range initial {
		all = append(all, k.Variable(x))
	}
	return all
}

// Set changes all variables.
func (all Variables) Set(values []Value) {
	for i, v := range all {
		v.Set(values[i])
	}
}

// Get returns their present values.
func (all Variables) Get() (values []Value) {
	for _, v := range all {
		values = append(values, v.Get())
	}
	return values
}

// AddProduct adds x·y with one rounding.
func (v Variable) AddProduct(x, y Value) {
	v.v.k.effect(fmt.Sprintf("fma.rn%s %v, %v, %v, %[2]v", v.v.typ.suffix(), v.v, x, y), x, y)
}

// Repeat runs body at least once, and again as long as its result, which is no constant, is true.
func (k *Kernel) Repeat(body func() Value) {
	k.labels++
	label := fmt.Sprintf("L%d", k.labels)
	k.open()
	k.effect(label + ":")
	k.effect(`.pragma "nounroll"`)
	again := body()
	k.effect(fmt.Sprintf("@%v bra %s", again, label), again)
	inner := k.scopes[k.depth()]
	k.scopes = k.scopes[:k.depth()]
	outer := k.scopes[k.depth()]
	outer.lines = append(outer.lines, inner.lines...)
}

// Loop runs body for each index below n.
func (k *Kernel) Loop(n int, body func(i Index)) {
	if n == 1 {
		body(Index{})
	}
	if n <= 1 {
		return
	}
	counter := k.Variable(k.Const(S32, 0))
	k.Repeat(func() Value {
		i := counter.Get()
		body(Atom(i, n))
		counter.Set(i.Add(1))
		return i.Add(1).Less(n)
	})
}

// Text returns the kernel without its name, so that equal kernels have equal texts. See [Entry].
func (k *Kernel) Text() string {
	isUsed, lines := make([]bool, len(k.registers)), k.scopes[0].lines
	texts := make([]string, len(lines))
	for i := len(lines) - 1; i >= 0; i-- {
		l, isKept := lines[i], len(lines[i].results) == 0
		for _, result := range l.results {
			isKept = isKept || isUsed[result.reg]
		}
		if !isKept {
			continue
		}
		texts[i] = l.text
		if l.load != nil {
			texts[i] = l.load.text(l.results, isUsed)
		}
		for _, operand := range l.operands {
			isUsed[operand.reg] = true
		}
	}

	var b strings.Builder
	params := make([]string, k.params)
	for i := range params {
		params[i] = fmt.Sprintf(".param .u64 p%d", i)
	}
	fmt.Fprintf(&b, "(%s)\n.maxntid %d, 1, 1\n", strings.Join(params, ", "), k.threads)
	if k.Resident > 0 {
		fmt.Fprintf(&b, ".minnctapersm %d\n", k.Resident)
	}
	fmt.Fprintf(&b, "{\n.reg .pred %%p<%d>;\n.reg .b32 %%r<%[1]d>;\n.reg .b64 %%d<%[1]d>;\n", len(k.registers))
	for _, text := range texts {
		if strings.HasSuffix(text, ":") {
			b.WriteString(text + "\n")
		} else if text != "" {
			b.WriteString(text + ";\n")
		}
	}
	b.WriteString("ret;\n}\n")
	return b.String()
}

// Module returns the module whose only kernel has a text.
func Module(text string) string { return Header + Entry(card.Entry, text) }

// Entry returns the definition of a kernel within a module.
func Entry(name, text string) string { return ".visible .entry " + name + text }
