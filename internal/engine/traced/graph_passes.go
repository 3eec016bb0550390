package traced

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

// A passBuilder assembles the graph of some microbatches.
type passBuilder struct {
	*builder
	shared map[*Step][]device.Value
	local  [][]device.Value // by group
}

// stepsOf returns the distinct steps of a graph. All have the same exchanges.
func (k graphKey) stepsOf() (steps []*Step) {
	for _, g := range append(slices.Clip(k.groups), group{step: k.step}) {
		if g.step != nil && !slices.Contains(steps, g.step) {
			steps = append(steps, g.step)
		}
	}
	return steps
}

func (b *builder) passes() {
	p := &passBuilder{builder: b, shared: map[*Step][]device.Value{}}
	for _, s := range p.steps {
		p.shared[s] = b.sharedSlots(s)
	}
	b.wholes = newLayout(p.steps[0].plan.Shared)
	for _, g := range b.groups {
		shapes, offsets := g.step.plan.Local[g.variant], map[int]int{}
		slots := make([]device.Value, len(shapes))
		for slot := range g.step.plan.BatchTensors + 1 {
			slots[slot], offsets[slot] = b.receive(shapes[slot], g.copies)
		}
		p.local, b.locals = append(p.local, slots), append(b.locals, offsets)
	}

	last := len(p.steps[0].Exchanges)
	for stage := range last + 1 {
		for _, s := range p.steps {
			b.call(s.plan.Stages[stage].Prepare, 1, p.shared[s], nil)
		}
		for i, g := range b.groups {
			b.call(g.step.plan.Stages[stage].Compute[g.variant], g.copies, p.shared[g.step], p.local[i])
		}
		if stage == last || b.isCut {
			p.sendParts(stage)
		}
		if stage < last {
			p.exchange(stage)
		}
	}
	p.storeGradients()
	p.storeCarried()
}

func transfersOf(e divide.Exchange) []divide.Transfer { return slices.Concat(e.Sums, e.Gathers) }

// sendParts gives the host the message of each microbatch after a stage.
func (p *passBuilder) sendParts(stage int) {
	for i, g := range p.groups {
		for _, t := range transfersOf(g.step.messages()[stage]) {
			if _, isOnHost := p.locals[i][t.Part]; !isOnHost {
				p.locals[i][t.Part] = p.send(p.local[i][t.Part])
			}
		}
	}
}

// exchange sets the shared slots of the exchange after a stage.
func (p *passBuilder) exchange(stage int) {
	first := p.steps[0]
	transfers, sums := transfersOf(first.messages()[stage]), len(first.messages()[stage].Sums)
	wholes := make([]device.Value, len(transfers))
	if p.isCut {
		p.cut()
		for k, t := range transfers {
			var offset int
			wholes[k], offset = p.receive(first.plan.Shared[t.Whole], 1)
			p.wholes.offsets[t.Whole] = int64(offset)
		}
	} else {
		parts, shapes := make([][]device.Value, len(transfers)), make([]program.Shape, len(transfers))
		for i, g := range p.groups {
			for k, t := range transfersOf(g.step.messages()[stage]) {
				parts[k], shapes[k] = append(parts[k], p.Stack(p.local[i][t.Part])), g.step.plan.Shared[t.Whole]
			}
		}
		wholes = p.sumAll(parts[:sums], shapes[:sums])
		for k := sums; k < len(transfers); k++ {
			wholes = append(wholes, p.gather(parts[k], shapes[k]))
		}
	}
	for _, s := range p.steps {
		for k, t := range transfersOf(s.messages()[stage]) {
			p.shared[s][t.Whole] = wholes[k]
		}
	}
}

// storeGradients writes a row of the terms for each microbatch of a train step.
func (p *passBuilder) storeGradients() {
	row, sums := 0, len(p.program.Windows)-len(p.program.guards)
	for i, g := range p.groups {
		if g.step.Kind != program.Train {
			return
		}
		store := func(window int, args []device.Value, define definition) {
			v := p.apply(args, func(b *program.Builder, x []program.Value) program.Value {
				return padded(b, define(b, x), p.program.Windows[window].rowLen())
			})
			p.store(place{area: inTerms, window: window, offset: row}, v)
		}
		for window := 0; window < len(p.program.Windows) && g.step.gradient == nil; window++ {
			store(window, p.local[i][:1], func(b *program.Builder, _ []program.Value) program.Value {
				return b.Scalar(program.Float32, 0)
			})
		}
		flags := sums
		for window, sum := range g.step.gradient {
			part := p.local[i][sum.Part:][:1]
			guard, isGuarded := p.program.guardOf(p.program.Windows[window])
			if !isGuarded {
				store(window, part, func(_ *program.Builder, x []program.Value) program.Value { return x[0] })
				continue
			}
			store(window, part, finiteTerms)
			store(flags, part, guard.flagsOf)
			flags++
		}
		row += g.copies
	}
}

// finiteTerms and flagsOf are guard.setFlags as functions of a program.
func finiteTerms(b *program.Builder, x []program.Value) program.Value {
	return b.Apply(program.Select, b.Apply(program.IsFinite, x[0]), x[0], b.Full(b.Shape(x[0]), 0))
}

func (g guard) flagsOf(b *program.Builder, x []program.Value) program.Value {
	isFlagged := b.Apply(program.Not, b.Apply(program.IsFinite, x[0]))
	if g.flags.Hi-g.flags.Lo == 1 {
		isFlagged = anyOf(b, isFlagged)
	}
	return b.Convert(isFlagged, program.Float32)
}

// storeCarried writes the shared values that the update reads.
func (p *passBuilder) storeCarried() {
	if p.step == nil {
		return
	}
	for slot, offset := range p.step.carriedSlots {
		p.store(place{area: inCarried, offset: offset}, p.shared[p.step][slot])
	}
	p.sizes[inCarried] = p.step.carried
}

// carriedSlots yields the shared slots among the carried values, with their offsets.
func (s *Step) carriedSlots(yield func(slot, offset int) bool) {
	for slot, offset := range s.shared.offsets {
		isCarried := offset != elsewhere && offset+s.shared.size(slot) <= int64(s.carried)
		if isCarried && !yield(slot, int(offset)) {
			return
		}
	}
}
