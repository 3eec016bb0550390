package fast

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// capture returns the view by which a body reads a value of the enclosing function, without a copy.
func (g *graph) capture(v view) view {
	if v.of.constant != nil {
		return v
	}
	t := g.newTensor(v.of.typ, v.of.len)
	t.placeIn(v.of, 0)
	t.invariant = g.hoists
	return view{t, v.layout}
}

// nested compiles a body whose inputs are values of the enclosing function, and whose outputs are tensors of it. It
// returns its tasks, and the arena for its other tensors.
func (c *compiler) nested(f *program.Function, args []view, results []*tensor) (_ []task, arena *tensor) {
	g := c.newGraph()
	inputs := make([]view, len(args))
	for i, arg := range args {
		inputs[i] = g.capture(arg)
	}
	outputs := g.own(g.lower(f, inputs))
	for i, t := range outputs {
		t.placeIn(results[i], 0)
	}
	steps, arena := schedule(g.steps(outputs)), c.newTensor(program.Uint8, 0)
	placeAll(arena, steps, lastReads(steps))
	return tasksOf(steps), arena
}

// HasLoop reports whether an operation is or contains a While, and so may exceed a bound.
func HasLoop(op *program.Op) bool {
	for _, body := range op.Bodies {
		for i := range body.Ops {
			if HasLoop(&body.Ops[i]) {
				return true
			}
		}
	}
	return op.Code == program.While
}

type conditional struct {
	index    view
	branches [][]task
}

func (g *graph) conditional(op *program.Op, args []view) []view {
	results, tensors := g.newResults(op.Results)
	task, shared := &conditional{index: args[0]}, g.newTensor(program.Uint8, 0)
	for _, body := range op.Bodies {
		branch, arena := g.nested(body, args[1:], tensors)
		arena.placeIn(shared, 0)
		shared.len = max(shared.len, arena.len)
		task.branches = append(task.branches, branch)
	}
	g.add(&node{task: task, args: args, results: append(tensors, shared), canFail: HasLoop(op)})
	return results
}

func (c *conditional) run(w *Workspace) error {
	index := w.index(c.index.of, c.index.Offset)
	if index < 0 || index >= len(c.branches) {
		index = len(c.branches) - 1
	}
	return w.runSteps(c.branches[index])
}

// A while keeps its state in its results. Where it can, the body writes the next state over the current one.
type while struct {
	start     []*transfer // of the initial state
	condition []task
	proceeds  *tensor // the result of the condition
	prologue  []task  // what the body computes from invariants alone
	body      []task
	bound     int
	name      string // for the error
}

func (g *graph) while(op *program.Op, args []view) []view {
	task := &while{bound: op.Bound, name: op.String(), proceeds: g.newTensor(program.Bool, 1)}
	n := &node{task: task, args: args, canFail: true}
	state := slices.Clone(args)
	var changing []int
	for i, arg := range args {
		if op.Bodies[1].Outputs[i] == program.Value(i) || arg.Len() == 0 {
			continue
		}
		state[i] = g.newTensor(arg.of.typ, arg.Len()).as(arg.Dims...)
		changing = append(changing, i)
		task.start = append(task.start, newTransfer(state[i], arg))
		n.results = append(n.results, state[i].of)
		n.mayOverwrite(state[i].of, arg)
	}
	var conditionArena *tensor
	task.condition, conditionArena = g.nested(op.Bodies[0], state, []*tensor{task.proceeds})
	bodyArena := task.compileBody(g.compiler, op.Bodies[1], state, changing)
	n.results = append(n.results, task.proceeds, conditionArena, bodyArena)
	g.add(n)
	return state
}

// compileBody sets the tasks of the body, which replaces the given parts of the state. It returns the body's arena.
func (l *while) compileBody(c *compiler, f *program.Function, state []view, changing []int) (arena *tensor) {
	g := c.newGraph()
	g.hoists = true
	inputs := make([]view, len(state))
	for i, v := range state {
		inputs[i] = g.capture(v)
	}
	for _, i := range changing {
		inputs[i].of.invariant = false
	}
	outputs := g.own(strided.Pick(g.lower(f, inputs), changing))
	steps := postpone(schedule(g.steps(outputs)))
	current := make([]*tensor, len(changing))
	for j, i := range changing {
		current[j] = inputs[i].of
	}
	lastRead := lastReads(steps)
	copies := replace(current, outputs, steps, lastRead)
	arena = c.newTensor(program.Uint8, 0)
	placeAll(arena, steps, lastRead)

	hoisted := 0
	for hoisted < len(steps) && steps[hoisted].once {
		hoisted++
	}
	l.prologue, l.body = tasksOf(steps[:hoisted]), append(tasksOf(steps[hoisted:]), copies)
	return arena
}

// replace lets some results take the places of current tensors. A step writes its result there if nothing reads the
// current elements later. The other results live until the end, where the returned copies must run.
func replace(current, results []*tensor, steps []*step, lastRead map[*tensor]int) (copies assembly) {
	writers, mayReuse := map[*tensor]int{}, map[reuse]bool{}
	for i, s := range steps {
		for _, t := range s.writes {
			writers[t] = i
		}
		for _, r := range s.reuses {
			mayReuse[r] = true
		}
	}
	for j, next := range results {
		at := writers[next]
		last, isRead := lastRead[current[j]]
		if !isRead || last < at || last == at && mayReuse[reuse{next, current[j]}] {
			next.placeIn(current[j], 0)
		} else {
			copies = append(copies, newTransfer(current[j].as(next.len), next.as(next.len)))
			lastRead[next] = forever
		}
	}
	return copies
}

// postpone moves those steps of a function to its end that could overwrite an operand which later steps still read, and
// whose results no step reads. They can then update the state in place.
func postpone(steps []*step) []*step {
	lastRead := lastReads(steps)
	isRead := func(t *tensor) bool {
		_, ok := lastRead[t]
		return ok
	}
	var early, late []*step
	for i, s := range steps {
		isBlocked := func(r reuse) bool {
			isState := r.operand.node == nil && !r.operand.invariant
			return isState && lastRead[r.operand] > i
		}
		if !s.once && slices.ContainsFunc(s.reuses, isBlocked) && !slices.ContainsFunc(s.writes, isRead) {
			late = append(late, s)
		} else {
			early = append(early, s)
		}
	}
	return append(early, late...)
}

func (l *while) run(w *Workspace) error {
	for _, t := range l.start {
		t.runUnlessInPlace(w)
	}
	for iteration := 0; ; iteration++ {
		if err := w.runSteps(l.condition); err != nil || w.index(l.proceeds, 0) == 0 {
			return err
		}
		if iteration == l.bound {
			return fmt.Errorf("%s: %w of %d iterations", l.name, plain.ErrBound, l.bound)
		}
		if iteration == 0 {
			if err := w.runSteps(l.prologue); err != nil {
				return err
			}
		}
		if err := w.runSteps(l.body); err != nil {
			return err
		}
	}
}
