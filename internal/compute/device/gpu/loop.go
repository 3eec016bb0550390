package gpu

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A loop whose constant scalars decide its iterations is counted. A graph then has the launches of all iterations, and
// those scalars are arguments of the launches. So no kernel has to count, and none waits for one that does.

const (
	mostIterations       = 1 << 12 // of a counted loop
	mostUnrolledLaunches = 1 << 16
)

// A counter is a scalar of a counted loop.
type counter struct {
	loop *control
	bits []uint64 // by iteration
}

// while lowers a loop. constants has the Data of the constant operands.
func (g *graph) while(op *program.Op, args []view, constants []program.Tensor) []view {
	states := scalarStates(op, constants)
	if len(states) == 1 {
		return args
	}
	return g.loop(op, args, states)
}

// loop keeps each part of the state that changes in one place. states is a result of scalarStates.
func (g *graph) loop(op *program.Op, args []view, states [][]program.Tensor) []view {
	condition, next := op.Bodies[0], op.Bodies[1]
	c := &control{op: op, bodies: make([][]*group, 2), iterations: len(states) - 1, isCounted: states != nil}
	state := slices.Clone(args)
	var changing, counting []int
	for i, output := range next.Outputs {
		isUnknown := func(state []program.Tensor) bool { return state[i].Data == nil || state[i].Rank() > 0 }
		switch {
		case int(output) == i || args[i].Len() == 0:
			share(args[i])
		case c.isCounted && !slices.ContainsFunc(states, isUnknown):
			state[i], counting = g.newCounter(c, states, i), append(counting, i)
		default:
			changing = append(changing, i)
		}
	}
	body, outputs := g.lowerBody(next, state, changing)
	if !c.isCounted {
		test := g.newGraph()
		holds := test.lower(condition, state)
		if holds[0].copies() > 1 {
			return g.eachCopy(args, func(own []view) []view { return g.loop(op, own, nil) })
		}
		c.flag = g.newTensor(program.Bool, 1)
		c.bodies[0] = test.finish(holds, []view{c.flag.as(1)})
	}
	c.bodies[1] = body.finish(strided.Pick(outputs, changing), strided.Pick(state, changing))
	if c.isCounted && c.unrolledLen() > mostUnrolledLaunches {
		return g.loop(op, args, nil)
	}

	for _, i := range changing {
		state[i].of.home = g.copy(args[i].spread(state[i].copies())).pin()
		args[i] = state[i].of.home.as(state[i].Dims...)
	}
	g.addControl(c, args, strided.Pick(state, changing))
	for _, i := range counting {
		state[i] = g.constant(states[c.iterations][i])
	}
	return state
}

// lowerBody gives the changing parts of a state their memory, and returns the next state. A part that begins as one for
// all copies may become different in each.
func (g *graph) lowerBody(next *program.Function, state []view, changing []int) (body *graph, outputs []view) {
	for isSettled := false; !isSettled; {
		for _, i := range changing {
			state[i] = g.newArrays(next.Inputs[i:i+1], state[i].copies())[0]
		}
		body, isSettled = g.newGraph(), true
		body.bundles = true
		outputs = body.lower(next, state)
		for _, i := range changing {
			if outputs[i].copies() > state[i].copies() {
				state[i], isSettled = state[i].spread(outputs[i].copies()), false
			}
		}
	}
	return body, outputs
}

// newCounter returns a part of a loop's state that all its states know.
func (g *graph) newCounter(loop *control, states [][]program.Tensor, part int) view {
	t := g.newTensor(states[0][part].Type, 1)
	t.isStored, t.isPinned, t.isLiteral, t.space, t.counter = false, false, true, inLaunch, &counter{loop: loop}
	for _, state := range states {
		t.counter.bits = append(t.counter.bits, firstBits(state[part]))
	}
	t.formula = func(e *emitter, _ ptx.Index) ptx.Value {
		argument := e.argument(t)
		if t.typ.Size() < 8 {
			argument = argument.To(ptx.U32)
		}
		return argument.As(registerType(t.typ))
	}
	return t.as(1)
}

// scalarStates returns the state before each iteration and after the last, as evaluateScalars does. It returns nil
// unless the loop can be counted.
func scalarStates(op *program.Op, state []program.Tensor) (states [][]program.Tensor) {
	for len(states) <= min(op.Bound, mostIterations) {
		states = append(states, state)
		switch holds := evaluateScalars(op.Bodies[0], state)[0]; {
		case holds.Data == nil:
			return nil
		case holds.Data[0] == 0:
			return states
		}
		state = evaluateScalars(op.Bodies[1], state)
	}
	return nil
}

// evaluateScalars returns the outputs of a function. One has Data only if it is a scalar that follows from inputs
// with Data.
func evaluateScalars(f *program.Function, inputs []program.Tensor) []program.Tensor {
	values := slices.Clone(inputs)
	for i := range f.Ops {
		op := &f.Ops[i]
		args, results := strided.Pick(values, op.Args), make([]program.Tensor, len(op.Results))
		isKnown := !slices.ContainsFunc(args, func(t program.Tensor) bool { return t.Data == nil })
		if isKnown && (op.Code == program.Constant || op.Code.IsElementwise()) && op.Results[0].Rank() == 0 {
			results[0] = program.NewTensor(op.Results[0])
			_ = plain.Apply(op, args, results, nil, nil) // only a loop or a stop can fail
		}
		values = append(values, results...)
	}
	return strided.Pick(values, f.Outputs)
}

// unrolledLen returns the number of launches that are recorded for a control.
func (c *control) unrolledLen() (n int) {
	for _, g := range slices.Concat(c.bodies...) {
		if inner := g.control(); inner != nil {
			n += inner.unrolledLen()
		} else {
			n++
		}
	}
	if c.isCounted {
		return n * c.iterations
	}
	return n
}

// An instance is a group in one iteration of each counted loop around it.
type instance struct {
	*group
	in *iteration
}

type iteration struct {
	loop   *control
	number int
	outer  *iteration
}

// bitsOf returns the value of a counter.
func (i *iteration) bitsOf(c *counter) uint64 {
	for i.loop != c.loop {
		i = i.outer
	}
	return c.bits[i.number]
}

// unrolled replaces each counted loop by its iterations.
func unrolled(groups []*group, in *iteration) (flat []instance) {
	for _, g := range groups {
		c := g.control()
		if c == nil || !c.isCounted {
			flat = append(flat, instance{g, in})
			continue
		}
		for number := range c.iterations {
			flat = append(flat, unrolled(c.bodies[1], &iteration{c, number, in})...)
		}
	}
	return flat
}
