package ptx

import (
	"fmt"
	"slices"
	"strings"
)

// quad is the number of elements in a wide access.
const quad = 4

// An Array is a vector in global memory. It must be aligned to 16 bytes, and padded to a multiple of them.
type Array struct {
	Address  Value
	Type     Type
	IsBytes  bool // an element has one byte, which is extended to the type
	ReadOnly bool // the kernel does not write this memory, through any array
}

func (a Array) element() (suffix string, size int) {
	switch {
	case !a.IsBytes:
		return a.Type.untyped(), a.Type.bits() / 8
	case a.Type.IsSigned():
		return ".s8", 1
	}
	return ".u8", 1
}

// A place is the address of an element, or of the aligned quad that has it.
type place struct {
	base          Value
	offset        int // in bytes
	lane, of, gap int // the element is number lane of so many, which are gap bytes apart
}

func (p place) operand(lane int) string { return fmt.Sprintf("[%v+%d]", p.base, p.offset+lane*p.gap) }

func (k *Kernel) locate(a Array, i Index) place {
	const mostOffset = 1 << 20 // in elements; an instruction of the card has 24 bits for it
	_, size := a.element()
	i = k.Joined(i)
	p := place{base: a.Address, of: 1, gap: size}
	if high, low := i.split(quad); size <= 4 && len(low.terms) == 0 {
		i, p.lane, p.of = high.Times(quad), low.offset, quad
	}
	if -mostOffset < i.offset && i.offset < mostOffset {
		i, p.offset = i.Next(-i.offset), i.offset*size
	}
	if n, ok := i.Constant(); !ok || n != 0 {
		p.base = k.pure("mad.wide.s32", U64, k.inRegister(k.Int(i)), k.Const(S32, size), a.Address)
	}
	return p
}

// A load reads one element, or those of a quad that turn out to be used.
type load struct {
	place
	name, suffix string
	guard        Value
}

func (l *load) text(results []Value, isUsed []bool) string {
	used := slices.DeleteFunc(slices.Clone(results), func(v Value) bool { return !isUsed[v.reg] })
	var b strings.Builder
	if !l.guard.Is(true) {
		for _, v := range used {
			fmt.Fprintf(&b, "mov%s %v, 0;\n", v.typ.untyped(), v)
		}
	}
	if len(used) == 1 {
		lane := slices.Index(results, used[0])
		fmt.Fprintf(&b, "%s%s%s %v, %s", prefix(l.guard), l.name, l.suffix, used[0], l.operand(lane))
	} else {
		fmt.Fprintf(&b, "%s%s.v4%s {%s}, %s", prefix(l.guard), l.name, l.suffix, list(results), l.operand(0))
	}
	return b.String()
}

func prefix(guard Value) string {
	if guard.Is(true) {
		return ""
	}
	return "@" + guard.String() + " "
}

// Load returns element i where the guard is true, and 0 elsewhere. It counts as pure: a thread must not load an element
// after any thread has stored it.
func (k *Kernel) Load(a Array, i Index, guard Value) Value {
	if guard.Is(false) {
		return k.Bits(a.Type, 0)
	}
	l := &load{place: k.locate(a, i), name: "ld.global", guard: guard}
	l.suffix, _ = a.element()
	if a.ReadOnly {
		l.name += ".nc"
	}
	depth, key := k.depthOf(l.base, guard), fmt.Sprint(l.name, l.suffix, l.operand(0), l.of, guard)
	results := k.scopes[depth].known[key]
	if results == nil {
		source := k.append(depth, &line{operands: []Value{l.base, guard}, load: l})
		for range l.of {
			v := k.newRegister(a.Type, depth)
			k.registers[v.reg].source, results = source, append(results, v)
		}
		k.scopes[depth].known[key], source.results = results, results
	}
	return results[l.lane].As(a.Type)
}

// GuardOf returns the guard of the load that has given x, if one has.
func (k *Kernel) GuardOf(x Value) (guard Value, ok bool) {
	if source := k.registers[x.reg].source; source != nil {
		return source.load.guard, true
	}
	return Value{}, false
}

// Store sets element i where the guard is true. The stores of a whole quad become one, at the place of the last.
func (k *Kernel) Store(a Array, i Index, x, guard Value) {
	if guard.Is(false) {
		return
	}
	p, x := k.locate(a, i), k.inRegister(x)
	suffix, _ := a.element()
	own := k.effect(fmt.Sprintf("%sst.global%s %s, %v", prefix(guard), suffix, p.operand(p.lane), x), x, p.base, guard)
	if p.of == 1 {
		return
	}
	stores, key := k.scopes[k.depth()].stores, fmt.Sprint(p.operand(0), guard)
	if stores[key] == nil {
		stores[key] = new([quad]*line)
	}
	lines := stores[key]
	lines[p.lane] = own
	if slices.Contains(lines[:], nil) {
		return
	}
	var values []Value
	for _, l := range lines {
		values, l.text = append(values, l.operands[0]), ""
	}
	k.effect(fmt.Sprintf("%sst.global.v4%s %s, {%s}", prefix(guard), suffix, p.operand(0), list(values)))
	delete(stores, key)
}

// An Accumulation is a way to combine integers whose result does not depend on their order.
type Accumulation string

// The accumulations, each with the type of its elements.
const (
	AddU64 Accumulation = "add.u64"
	MaxU32 Accumulation = "max.u32"
	XorU32 Accumulation = "xor.b32"
)

// Accumulate combines element i with x atomically, where the guard is true.
func (k *Kernel) Accumulate(how Accumulation, a Array, i Index, x, guard Value) {
	p, x := k.locate(a, i), k.inRegister(x)
	k.effect(fmt.Sprintf("%sred.global.%s %s, %v", prefix(guard), how, p.operand(p.lane), x), x, p.base, guard)
}
