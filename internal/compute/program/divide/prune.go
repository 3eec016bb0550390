package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// prune returns the function that computes some values of g from some of its inputs, which must suffice. It also
// removes the unused results of loops and conditionals.
func prune(g *graph, inputs []int, outputs []value) *program.Function {
	isUsed := make([]bool, len(g.shapes))
	for _, v := range outputs {
		isUsed[v] = true
	}
	ops := make([]program.Op, 0, len(g.Ops)) // that remain, the last one first
	var results [][]value                    // of each of ops, in g
	for i, op := range slices.Backward(g.Ops) {
		kept := g.results(i)
		isWanted := isUsed[g.firsts[i]:][:len(kept)]
		if !slices.Contains(isWanted, true) {
			continue
		}
		if len(op.Bodies) > 0 {
			var indices []int
			op, indices = narrow(op, indicesOf(isWanted))
			kept = pick(kept, indices)
		}
		for _, v := range op.Args {
			isUsed[v] = true
		}
		ops, results = append(ops, op), append(results, kept)
	}

	pruned := newGraph(pick(g.Inputs, inputs), len(ops))
	numbers := make([]value, len(g.shapes))
	for number, input := range inputs {
		numbers[input] = value(number)
	}
	for i, op := range slices.Backward(ops) {
		op.Args = pick(numbers, op.Args)
		first := pruned.emit(op)
		for j, v := range results[i] {
			numbers[v] = first + value(j)
		}
	}
	return &program.Function{Inputs: pruned.Inputs, Ops: pruned.Ops, Outputs: pick(numbers, outputs)}
}

// narrow reduces a loop or conditional to what the wanted results need. It also returns which results remain.
func narrow(op program.Op, wanted []int) (program.Op, []int) {
	bodies := make([]*graph, len(op.Bodies))
	for i, body := range op.Bodies {
		bodies[i] = graphOf(body)
	}
	if op.Code == program.While {
		return narrowLoop(op, bodies[0], bodies[1], wanted)
	}
	return narrowConditional(op, bodies, wanted), wanted
}

func narrowLoop(op program.Op, condition, body *graph, wanted []int) (program.Op, []int) {
	isTested := condition.inputsOf(condition.Outputs, nil)
	roots := slices.Concat(wanted, indicesOf(isTested))
	starts := make([]value, len(roots))
	for i, input := range roots {
		starts[i] = value(input)
	}
	kept := indicesOf(body.inputsOf(starts, body.Outputs))

	op.Args, op.Results = pick(op.Args, kept), pick(op.Results, kept)
	op.Bodies = []*program.Function{
		prune(condition, kept, condition.Outputs),
		prune(body, kept, pick(body.Outputs, kept)),
	}
	return op, kept
}

func narrowConditional(op program.Op, branches []*graph, wanted []int) program.Op {
	isRead := make([]bool, len(op.Args)-1)
	for _, branch := range branches {
		for _, input := range indicesOf(branch.inputsOf(pick(branch.Outputs, wanted), nil)) {
			isRead[input] = true
		}
	}
	kept := indicesOf(isRead)

	op.Args, op.Results = slices.Concat(op.Args[:1], pick(op.Args[1:], kept)), pick(op.Results, wanted)
	op.Bodies = make([]*program.Function, len(branches))
	for i, branch := range branches {
		op.Bodies[i] = prune(branch, kept, pick(branch.Outputs, wanted))
	}
	return op
}

// inputsOf reports for each input whether it is among some values, or one of them depends on it. In the body of a loop,
// input i also depends on carried[i]; elsewhere carried is nil.
func (g *graph) inputsOf(values, carried []value) []bool {
	isReached := make([]bool, len(g.Inputs))
	isVisited := make([]bool, len(g.Ops))
	for pending := slices.Clone(values); len(pending) > 0; {
		v := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		switch i := g.producers[v]; {
		case i >= 0 && !isVisited[i]:
			isVisited[i] = true
			pending = append(pending, g.Ops[i].Args...)
		case i < 0 && !isReached[v]:
			isReached[v] = true
			if carried != nil {
				pending = append(pending, carried[v])
			}
		}
	}
	return isReached
}
