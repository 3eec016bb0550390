package ptx

import (
	"fmt"
	"slices"
)

// MostSharedBytes is the shared memory that a block can have on every card.
const MostSharedBytes = 99 << 10

// SharedBytes returns the shared memory of a block.
func (k *Kernel) SharedBytes() int { return k.sharedBytes }

// Share reserves n floats of shared memory, and returns the position of the first.
func (k *Kernel) Share(n int) Index {
	first := k.sharedBytes / 4
	k.sharedBytes += (n + quad - 1) / quad * quad * 4
	return At(first)
}

func (k *Kernel) locateShared(i Index) place {
	base := k.define("mov.u32", S32, "tile", nil)
	if len(i.terms) > 0 {
		base = k.Int(i.Next(-i.offset).Times(4).Plus(Atom(base, 1<<16)))
	}
	return place{base: base, offset: 4 * i.offset}
}

func vector(values []Value) (suffix, operand string) {
	if len(values) == 1 {
		return ".f32", list(values)
	}
	return fmt.Sprintf(".v%d.f32", len(values)), "{" + list(values) + "}"
}

// LoadShared returns 1, 2 or 4 floats from an aligned position of shared memory.
func (k *Kernel) LoadShared(i Index, n int) []Value {
	p, results := k.locateShared(i), make([]Value, n)
	for j := range results {
		results[j] = k.newRegister(F32, k.depth())
	}
	suffix, operand := vector(results)
	k.effect(fmt.Sprintf("ld.shared%s %s, %s", suffix, operand, p.operand(0)), p.base)
	return results
}

// StoreShared writes 1, 2 or 4 floats to an aligned position of shared memory.
func (k *Kernel) StoreShared(i Index, values ...Value) { k.storeShared(i, k.Bool(true), values) }

func (k *Kernel) storeShared(i Index, guard Value, values []Value) {
	p, values := k.locateShared(i), slices.Clone(values)
	for j, v := range values {
		values[j] = k.inRegister(v)
	}
	suffix, operand := vector(values)
	text := fmt.Sprintf("%sst.shared%s %s, %s", prefix(guard), suffix, p.operand(0), operand)
	k.effect(text, append(values, p.base, guard)...)
}

// loadOf returns the load whose results are some values in their order: one element, or a whole quad.
func (k *Kernel) loadOf(values []Value) (l *load, lane int) {
	source := k.registers[values[0].reg].source
	if source == nil || source.load.gap != 4 {
		return nil, 0
	}
	lane = slices.IndexFunc(source.results, func(v Value) bool { return v.reg == values[0].reg })
	isSame := func(a, b Value) bool { return a.reg == b.reg }
	if len(values) > 1 && !slices.EqualFunc(values, source.results, isSame) {
		return nil, 0
	}
	return source.load, lane
}

// IsOneLoad reports whether one instruction loads some floats.
func (k *Kernel) IsOneLoad(values ...Value) bool {
	l, _ := k.loadOf(values)
	return l != nil
}

// BeginCopy is StoreShared for 1 or 4 floats, where the guard is true. If they are one load, they bypass the registers,
// and arrive later: see AwaitCopies.
func (k *Kernel) BeginCopy(i Index, guard Value, values ...Value) {
	l, lane := k.loadOf(values)
	if l == nil {
		k.storeShared(i, guard, values)
		return
	}
	p, bytes, cache := k.locateShared(i), 4*len(values), "ca"
	if len(values) == quad {
		cache = "cg"
	}
	text := fmt.Sprintf("cp.async.%s.shared.global %s, %s, %d", cache, p.operand(0), l.operand(lane), bytes)
	read := l.guard.Select(k.Const(U32, bytes), 0) // the other bytes become zeros
	if !l.guard.Is(true) {
		text += ", " + read.String()
	}
	k.effect(prefix(guard)+text, p.base, l.base, read, guard)
}

// EndCopies makes a batch of the thread's copies since the last call.
func (k *Kernel) EndCopies() { k.effect("cp.async.commit_group") }

// AwaitCopies waits for all of the thread's batches but the latest ones. Other threads see them after a barrier.
func (k *Kernel) AwaitCopies(latest int) { k.effect(fmt.Sprint("cp.async.wait_group ", latest)) }
