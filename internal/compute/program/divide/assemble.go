package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A piece is the part of a lowered graph that becomes one function.
type piece struct {
	ops     []int // without views
	inputs  []value
	outputs []value
}

// An assembler cuts lowered graphs into pieces, and connects these by slots.
type assembler struct {
	*schedule
	variants []*lowered
	plan     *Plan

	prepare []piece // of each stage, and then the update
	compute []piece // of each stage
	slots   map[value]Slot
	lastUse []int // of each local slot: the last stage that writes or reads it
}

// assemble returns the plan without its report. The variants are the lowered graphs for b.distinct.
func assemble(variants []*lowered, s *schedule, b batch) *Plan {
	a := &assembler{schedule: s, variants: variants, slots: map[value]Slot{}}
	a.plan = &Plan{Local: make([][]shape, len(variants)), Stages: make([]Stage, s.count)}
	a.prepare, a.compute = make([]piece, s.count+1), make([]piece, s.count)
	offset := 0
	for _, size := range b.sizes {
		m := Microbatch{Offset: offset, Size: size * b.bundle, Variant: slices.Index(b.distinct, size)}
		a.plan.Microbatches, offset = append(a.plan.Microbatches, m), offset+m.Size
	}
	a.cut()
	if ranks := variants[0].ranks; ranks != nil {
		a.sortTransfers(ranks)
	}

	for i := range a.plan.Stages {
		stage := &a.plan.Stages[i]
		stage.Prepare = a.call(variants[0], &a.prepare[i])
		for _, g := range variants {
			stage.Compute = append(stage.Compute, a.call(g, &a.compute[i]))
		}
	}
	for index, i := range a.lastUse {
		a.plan.Stages[i].Dead = append(a.plan.Stages[i].Dead, index)
	}
	update := &a.prepare[s.count]
	a.plan.Update = Call{Function: a.function(variants[0], update), Args: a.slotsOf(update.inputs)}
	return a.plan
}

// cut fills the pieces and the exchanges.
func (a *assembler) cut() {
	g := a.variants[0]
	for v := range g.Inputs {
		a.addSlot(value(v))
	}
	for i, stage := range a.stages {
		switch {
		case stage == none:
		case g.sites[g.firsts[i]] == exchanged:
			a.addTransfer(i, &a.plan.Stages[stage].Exchange)
		default:
			p := a.pieceOf(g.firsts[i])
			p.ops = append(p.ops, i)
			a.read(p, stage, g.Ops[i].Args)
		}
	}
	update := &a.prepare[a.count]
	a.read(update, a.count, g.Outputs)
	update.outputs = g.Outputs

	for _, pieces := range [][]piece{a.prepare, a.compute} {
		for i := range pieces {
			slices.Sort(pieces[i].inputs)
			pieces[i].inputs = slices.Compact(pieces[i].inputs)
		}
	}
}

// pieceOf returns the piece that computes a value which is no view, or nil for an input or the result of an exchange.
func (a *assembler) pieceOf(v value) *piece {
	g := a.variants[0]
	switch i := g.producers[v]; {
	case i < 0 || g.sites[v] == exchanged:
		return nil
	case g.sites[v] == local:
		return &a.compute[a.stages[i]]
	default:
		return &a.prepare[a.stages[i]]
	}
}

// read makes values available to a piece of some stage.
func (a *assembler) read(p *piece, stage int, values []value) {
	for _, root := range a.rootsOf(values) {
		if source := a.pieceOf(root); source != p {
			a.export(source, root, stage)
			p.inputs = append(p.inputs, root)
		}
	}
}

// export returns the slot in which a value lives at least until some stage. If it has none yet, it becomes an output of
// the piece.
func (a *assembler) export(p *piece, v value, stage int) Slot {
	slot, ok := a.slots[v]
	if !ok {
		slot = a.addSlot(v)
		p.outputs = append(p.outputs, v)
	}
	if slot.IsLocal {
		a.lastUse[slot.Index] = max(a.lastUse[slot.Index], stage)
	}
	return slot
}

func (a *assembler) addSlot(v value) Slot {
	plan := a.plan
	if a.variants[0].sites[v] != local {
		a.slots[v] = Slot{Index: len(plan.Shared)}
		plan.Shared = append(plan.Shared, a.variants[0].shapes[v])
		return a.slots[v]
	}
	a.slots[v] = Slot{IsLocal: true, Index: len(a.lastUse)}
	a.lastUse = append(a.lastUse, 0)
	for variant, g := range a.variants {
		plan.Local[variant] = append(plan.Local[variant], g.shapes[v])
	}
	return a.slots[v]
}

// addTransfer adds operation i to an exchange. A part that is a view is written together with its root if possible.
func (a *assembler) addTransfer(i int, e *Exchange) {
	g := a.variants[0]
	op, stage := &g.Ops[i], a.stages[i]
	if roots := a.roots[op.Args[0]]; len(roots) == 1 && g.sites[roots[0]] == local && g.producers[roots[0]] >= 0 {
		stage = a.stages[g.producers[roots[0]]]
	}
	a.read(&a.compute[stage], stage, op.Args)
	t := Transfer{Part: a.export(&a.compute[stage], op.Args[0], a.stages[i]).Index, Whole: a.addSlot(g.firsts[i]).Index}
	t.Name = op.Origin
	if op.Code == sumCode {
		e.Sums = append(e.Sums, t)
	} else {
		e.Gathers = append(e.Gathers, t)
	}
}

func (a *assembler) call(g *lowered, p *piece) Call {
	return Call{a.function(g, p), a.slotsOf(p.inputs), a.slotsOf(p.outputs)}
}

func (a *assembler) slotsOf(values []value) []Slot {
	slots := make([]Slot, len(values))
	for i, v := range values {
		slots[i] = a.slots[v]
	}
	return slots
}

// function returns a piece of one of the variants as a function.
func (a *assembler) function(g *lowered, p *piece) *program.Function {
	f := newGraph(pick(g.shapes, p.inputs), 2*len(p.ops))
	numbers := map[value]value{} // in f, of the values of g
	for number, v := range p.inputs {
		numbers[v] = value(number)
	}
	var add func(i int)
	translate := func(values []value) []value {
		translated := make([]value, len(values))
		for j, v := range values {
			if _, ok := numbers[v]; !ok { // it is a view
				add(g.producers[v])
			}
			translated[j] = numbers[v]
		}
		return translated
	}
	add = func(i int) {
		op := g.Ops[i]
		op.Args = translate(op.Args)
		first := f.emit(op)
		for k, v := range g.results(i) {
			numbers[v] = first + value(k)
		}
	}
	for _, i := range p.ops {
		add(i)
	}
	f.Outputs = translate(p.outputs)
	return simplifyWithin(&f.Function, new(int))
}
