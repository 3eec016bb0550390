package gpu

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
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
