package gpu

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A control is a While or a Conditional. The host directs it, unless it is a loop whose iterations are known.
type control struct {
	op         *program.Op
	bodies     [][]*group
	iterations int // of a While, if isCounted
	isCounted  bool

	// flag is the condition or the index. A counted loop has none: a launch that reuses memory waits only for the
	// last tensor there, so some launch must write each tensor in the arena.
	flag *tensor
}

// canFail reports whether a run must include the control, since a loop in it may exceed its bound.
func (c *control) canFail() bool {
	for g := range allGroups(slices.Concat(c.bodies...)) {
		if g.control() != nil && g.control().isOpenLoop() {
			return true
		}
	}
	return c.isOpenLoop()
}

func (c *control) isOpenLoop() bool { return c.op.Code == program.While && !c.isCounted }

// addControl appends a control and its results. The control's bodies read the operands from memory.
func (g *graph) addControl(c *control, operands, results []view) {
	t := g.add(&tensor{typ: program.Bool, args: reading(repeated, operands...), control: c})
	for _, v := range results {
		v.of.resultOf, v.of.args = t, []operand{{t.as(), moved}}
		g.tensors = append(g.tensors, v.of)
	}
}

// share lets the bodies of a control read some views.
func share(views ...view) {
	for _, v := range views {
		if !v.of.isLiteral {
			v.of.pin()
		}
	}
}

func (c *compiler) newArrays(shapes []program.Shape, copies int) (views []view) {
	for _, s := range shapes {
		views = append(views, c.newTensor(s.Type, copies*s.Len()).as(withCopies(copies, s.Dims)...))
	}
	return views
}

// eachCopy lowers a control once for each copy, since the copies may take different ways through it.
func (g *graph) eachCopy(args []view, lower func(args []view) []view) (results []view) {
	copies := mostCopies(args)
	all := make([][]view, copies)
	for number := range all {
		own := make([]view, len(args))
		for i, v := range args {
			own[i] = v.with(v.Sliced(0, number%v.copies(), 1, 1))
		}
		all[number] = lower(own)
	}
	for i, first := range all[0] {
		if first.Len() == 0 {
			results = append(results, first)
			continue
		}
		var parts []view
		for _, own := range all {
			parts = append(parts, own[i])
		}
		results = append(results, g.concatenate(withCopies(copies, first.Dims[1:]), 0, parts))
	}
	return results
}

func (g *graph) conditional(op *program.Op, args []view) []view {
	if args[0].copies() > 1 {
		return g.eachCopy(args, func(own []view) []view { return g.conditional(op, own) })
	}
	share(args[1:]...)
	c, results := &control{op: op, flag: g.copy(args[0]).pin()}, g.newArrays(op.Results, mostCopies(args))
	for _, f := range op.Bodies {
		body := g.newGraph()
		c.bodies = append(c.bodies, body.finish(body.lower(f, args[1:]), results))
	}
	g.addControl(c, replaced(args, 0, c.flag.as(1)), results)
	return results
}

// while keeps each part of the state that changes in one place. constants has the Data of the constant operands.
func (g *graph) while(op *program.Op, args []view, constants []program.Tensor) []view {
	condition, next := op.Bodies[0], op.Bodies[1]
	count, isCounted := iterations(op, constants)
	if isCounted && count == 0 {
		return args
	}
	var changing []int
	for i, output := range next.Outputs {
		if int(output) != i && args[i].Len() > 0 {
			changing = append(changing, i)
		} else {
			share(args[i])
		}
	}
	// A part that begins as one for all copies may become different in each.
	state, isSettled := slices.Clone(args), false
	var body *graph
	var outputs []view
	for !isSettled {
		for _, i := range changing {
			state[i] = g.newArrays(op.Results[i:i+1], state[i].copies())[0]
		}
		body, isSettled = g.newGraph(), true
		body.isLoop = true
		outputs = body.lower(next, state)
		for _, i := range changing {
			if outputs[i].copies() > state[i].copies() {
				state[i], isSettled = state[i].spread(outputs[i].copies()), false
			}
		}
	}

	c := &control{op: op, bodies: make([][]*group, 2), iterations: count, isCounted: isCounted}
	if !isCounted {
		test := g.newGraph()
		holds := test.lower(condition, state)
		if holds[0].copies() > 1 {
			return g.eachCopy(args, func(own []view) []view { return g.while(op, own, constants) })
		}
		c.flag = g.newTensor(program.Bool, 1)
		c.bodies[0] = test.finish(holds, []view{c.flag.as(1)})
	}
	c.bodies[1] = body.finish(strided.Pick(outputs, changing), strided.Pick(state, changing))
	for _, i := range changing {
		state[i].of.home = g.copy(args[i].spread(state[i].copies())).pin()
		args[i] = state[i].of.home.as(state[i].Dims...)
	}
	g.addControl(c, args, strided.Pick(state, changing))
	return state
}

// iterations returns how often a loop runs, if its constant scalars decide that. A graph then has all its launches.
func iterations(op *program.Op, state []program.Tensor) (n int, ok bool) {
	const most = 4096
	for ; n <= min(op.Bound, most); n++ {
		holds := evaluateScalars(op.Bodies[0], state)[0]
		if holds.Data == nil || holds.Data[0] == 0 {
			return n, holds.Data != nil
		}
		state = evaluateScalars(op.Bodies[1], state)
	}
	return 0, false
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
