package fast

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A ReLU and its gradient compare values with constants. A chain does that in its accumulator, without a tile of Bool.

// A gate passes a value where a comparison with a constant allows it, and gives +0 elsewhere.
type gate struct {
	op         kernel.LinkOp
	comparison *node
	bound      float32
}

type gateOps map[program.Code]kernel.LinkOp

// The links for the comparisons of a Select, which passes its value where they hold, or where they don't.
var (
	passingIf     = gateOps{program.Greater: kernel.LinkIfAbove, program.Less: kernel.LinkIfBelow}
	passingUnless = gateOps{program.LessEqual: kernel.LinkUnlessAtMost}
)

// gatesOf returns gates that compute a member if they pass a value one after another, or nil if there are none.
func (c *coder) gatesOf(n *node) (_ []gate, passed view) {
	switch {
	case n.code != program.Select || n.results[0].len < chainedFrom:
		return nil, view{}
	case n.args[2].isPositiveZero():
		return c.gatesFor(n, n.args[0], passingIf), n.args[1]
	case n.args[1].isPositiveZero():
		return c.gatesFor(n, n.args[0], passingUnless), n.args[2]
	}
	return nil, view{}
}

// gatesFor returns the gates for a condition that a member reads, or nil if it needs a tile of Bool. A Select that
// passes its value where two comparisons hold has a gate for each.
func (c *coder) gatesFor(reader *node, condition view, ops gateOps) []gate {
	n := condition.of.node
	if !reader.canInline(condition) || !c.members[n] || c.stores(n) {
		return nil
	}
	if op, ok := ops[n.code]; ok {
		if bound, isConstant := n.args[1].float32(); isConstant {
			return []gate{{op, n, bound}}
		}
	}
	if _, passesIf := ops[program.Greater]; passesIf && n.code == program.And && reader.code == program.Select {
		first, second := c.gatesFor(n, n.args[0], ops), c.gatesFor(n, n.args[1], ops)
		if first != nil && second != nil {
			return append(first, second...)
		}
	}
	return nil
}

// emitGates emits the instructions that pass a value through some gates into a result.
func (c *coder) emitGates(gates []gate, passed, result *value) {
	for i, g := range gates {
		next := result
		if i < len(gates)-1 {
			next = &value{operand: operand{size: result.size}}
		}
		c.emit(instruction{}, next, c.operand(g.comparison, g.comparison.args[0]), passed)
		c.code[len(c.code)-1].gate, passed = &g, next
	}
}

// boundLinks returns links for the maximum or minimum of the accumulator and a constant, which is a view and an
// operand. They are faster than the general links, which also handle NaN and both zeros in the constant.
func boundLinks(code program.Code, constant view, inMemory operand) (_ []link, ok bool) {
	bound, ok := constant.float32()
	isNegativeZero := bound == 0 && !constant.isPositiveZero()
	switch {
	case !ok || math.IsNaN(float64(bound)) || isNegativeZero:
		return nil, false
	case code == program.Minimum:
		return []link{{op: kernel.LinkUpperBound, bound: bound}}, true
	case code == program.Maximum && bound == 0: // the addition turns -0 into +0
		return []link{{op: kernel.LinkLowerBound}, {op: kernel.LinkAdd, operand: inMemory}}, true
	case code == program.Maximum:
		return []link{{op: kernel.LinkLowerBound, bound: bound}}, true
	}
	return nil, false
}
