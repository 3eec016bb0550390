package traced

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

// A device runs a step as three graphs and a sum:
//
//	passes ─► terms ─► device.Sum ─► sum ─► check ─► logs, assertions
//	      └─► trailers, carried values ──► update ─► the next state
//
// Each stage of the passes is one call for all microbatches of a size. So they have as few and as large launches as the
// whole batch would have, and each keeps its own sums.

type purpose uint8

const (
	forPasses purpose = iota
	forCheck
	forUpdate
)

// A graphKey says what a graph computes.
type graphKey struct {
	purpose purpose
	step    *Step // that is updated, or whose carried values the passes store; nil if they store none

	groups []group
	isCut  bool // each exchange ends a section, so that other nodes can take part
}

// A group is some consecutive microbatches of a share that run the same functions.
type group struct {
	step            *Step
	variant, copies int
}

func (k graphKey) equal(other graphKey) bool {
	return k.purpose == other.purpose && k.step == other.step && k.isCut == other.isCut &&
		slices.Equal(k.groups, other.groups)
}

// A graph is a device.Graph with the places of its arrays.
type graph struct {
	graphKey
	device.Graph
	steps  []*Step // see stepsOf
	places []place
	sizes  sizes

	// Where the host finds its tensors among the messages.
	sections []section
	locals   []map[int]int // by group and local slot, the offset of the first copy
	wholes   layout        // of the shared slots of its first step
	results  []placed      // of a check: the logs, the violations, and whether the weights are spoiled

	plan  device.Plan
	works map[int]device.Work // by their first row
}

// A section has the ranges of the messages that the host writes before it, and reads after it.
type section struct{ begin, written, end int }

// A builder assembles a graph. It keeps the first error of a function, as a program.Builder does.
type builder struct {
	*graph
	memory  *deviceMemory
	program *Program
	state   []device.Value // the variables as they are stored, but widened
	err     error
}

func (r *Resident) build(key graphKey) (_ *graph, err error) {
	g := &graph{graphKey: key, steps: key.stepsOf(), works: map[int]device.Work{}}
	b := &builder{graph: g, memory: &r.deviceMemory, program: r.program}
	for i, v := range r.program.variables { // so place i is variable i
		b.state = append(b.state, b.load(place{area: inState, offset: int(r.variables.offsets[i])}, v.deviceShape(), 1))
	}
	for i, held := range b.state {
		b.state[i] = b.widened(&r.program.variables[i], held)
	}
	b.sections = []section{{}}
	if key.purpose == forPasses {
		b.passes()
	} else {
		b.update()
	}
	b.endSection()
	return b.graph, b.err
}

func (b *builder) addPlace(p place, a device.Array) int {
	end := p.offset + a.Size()
	if p.area == inTerms {
		end = (p.offset + a.Copies) * b.memory.rowBytes()
	}
	b.sizes[p.area] = max(b.sizes[p.area], (end+device.Alignment-1)/device.Alignment*device.Alignment)
	b.places = append(b.places, p)
	return b.Place(a)
}

func (b *builder) load(p place, shape program.Shape, copies int) device.Value {
	return b.Load(b.addPlace(p, device.Array{Shape: shape, Copies: copies}))
}

func (b *builder) store(p place, v device.Value) { b.Store(b.addPlace(p, b.Values[v]), v) }

// nextMessage returns the place after all messages so far.
func (b *builder) nextMessage() place { return place{area: inMessages, offset: b.sizes[inMessages]} }

// receive returns an array that the host writes before the present section, and its offset. No send may precede it in
// that section.
func (b *builder) receive(shape program.Shape, copies int) (_ device.Value, offset int) {
	p := b.nextMessage()
	v := b.load(p, shape, copies)
	b.sections[len(b.sections)-1].written = b.sizes[inMessages]
	return v, p.offset
}

// send returns the offset at which the host reads a value after the present section.
func (b *builder) send(v device.Value) (offset int) {
	p := b.nextMessage()
	b.store(p, v)
	return p.offset
}

func (b *builder) endSection() { b.sections[len(b.sections)-1].end = b.sizes[inMessages] }

func (b *builder) cut() {
	b.endSection()
	end := b.sizes[inMessages]
	b.sections = append(b.sections, section{end, end, end})
	b.Cut()
}

// A definition builds the output of a function from its inputs.
type definition = func(*program.Builder, []program.Value) program.Value

// apply calls a function that it defines, for as many copies as the arguments have.
func (b *builder) apply(args []device.Value, define definition) device.Value {
	var p program.Builder
	var inputs []program.Value
	copies := 1
	for _, v := range args {
		inputs, copies = append(inputs, p.Input(b.Values[v].Shape)), max(copies, b.Values[v].Copies)
	}
	output := define(&p, inputs)
	f, err := p.Function(output)
	if err != nil { // a tensor exceeds the limits of a program; a placeholder lets the building end
		b.err = cmp.Or(b.err, err)
		return args[0]
	}
	return b.Call(copies, f, args...)[0]
}

// sharedSlots returns the shared slots of a step, of which the first have the variables as it sees them.
func (b *builder) sharedSlots(s *Step) []device.Value {
	argument := func(slot int) device.Value {
		arguments := &b.memory.arguments
		return b.load(place{area: inArguments, offset: int(arguments.offsets[slot])}, arguments.shapes[slot], 1)
	}
	slots := make([]device.Value, len(s.plan.Shared))
	for i, v := range b.program.variables {
		slots[i] = b.state[i]
		if s.takesRate(i, Start{}) {
			slots[i] = argument(i)
		} else if v.Role == program.Metric {
			args := []device.Value{argument(b.memory.isFirstSlot()), argument(i), b.state[i]}
			slots[i] = b.apply(args, func(p *program.Builder, x []program.Value) program.Value {
				return p.Apply(program.Select, p.Broadcast(x[0], v.Shape.Dims), x[1], x[2])
			})
		}
	}
	return slots
}

// call adds a call of a step's plan, and returns its outputs.
func (b *builder) call(c divide.Call, copies int, shared, local []device.Value) []device.Value {
	at := func(slot divide.Slot) *device.Value {
		if slot.IsLocal {
			return &local[slot.Index]
		}
		return &shared[slot.Index]
	}
	args := make([]device.Value, len(c.Args))
	for i, slot := range c.Args {
		args[i] = *at(slot)
	}
	outputs := b.Call(copies, c.Function, args...)
	for i, slot := range c.Results {
		*at(slot) = outputs[i]
	}
	return outputs
}

// padded returns the elements of x as a vector, followed by zeros up to a length.
func padded(p *program.Builder, x program.Value, length int) program.Value {
	s := p.Shape(x)
	x = p.Reshape(x, s.Len())
	if length == s.Len() {
		return x
	}
	return p.Concatenate(0, x, p.Full(s.Type.Of(length-s.Len()), 0))
}

// anyOf returns whether any element of a tensor of Bool is true.
func anyOf(p *program.Builder, x program.Value) program.Value {
	return p.Reduce(program.Or, p.Reshape(x, p.Shape(x).Len()), 0)
}
