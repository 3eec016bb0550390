// Package fast executes tensor programs with the bits of package plain, on any number of threads and with every variant
// of the kernels.
//
// Compile translates a function into a Plan, which is immutable, so that many threads can run it at once. A Workspace
// has the memory for one run at a time.
//
//	function ─ lower ─► nodes ─ fuse ─► steps ─ schedule, place ─► Plan
//
// The phases are:
//
//   - Lowering (lower.go) turns every value into a strided view of a flat tensor, and merges common subexpressions.
//     Transposes, broadcasts, slices, reversals and most reshapes only change the view, which products (product.go)
//     read in place. An operation without a faster way becomes a call of package plain (fallback.go).
//   - Fusion (fuse.go) collects element-wise operations, random bits and reductions in loops over tiles (loop.go).
//     Runs of arithmetic and of comparisons with constants take one pass (chain.go, compare.go), and cheap values are
//     computed again instead of being stored.
//   - Scheduling (schedule.go) and placement (memory.go) give each tensor an offset in one arena. A result overwrites
//     an operand where it can, also the state of a While (control.go) and an input that it replaces.
//   - Bundling (bundle.go) joins small independent loops, so that threads can share them.
//
// Threads divide the elements of a result, never a sum, and no simplification changes a bit.
package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Plan is a compiled function.
type Plan struct {
	inputs, outputs []program.Shape
	steps           []task
	maxOperands     int // with the results, of an operation that package plain computes
	memory          Memory
}

// Memory is what a plan needs besides its inputs and outputs, in bytes.
type Memory struct {
	Constants int // Compile has allocated them, once for all runs
	Workspace int // NewWorkspace allocates it
	// Thread is an upper bound for the buffers of each thread that takes part. They belong to its kernel.Scratch, and
	// grow at their first use. Apart from that, a run allocates nothing.
	Thread int
}

// Options adjust the compilation. The zero value gives exactly the outputs of package plain.
type Options struct {
	// Intermediate lists the outputs that only other functions read. A run saves the pass that makes their NaNs
	// canonical, since no function can observe the difference.
	Intermediate []int
	// Reported lists the outputs that a run passes to Workspace.Final, unless they have no elements.
	Reported []int
	// Replaces has an input of the same shape for some outputs, each input at most once. A run writes such an output
	// over its input, and ignores the tensor that it is given for the output. It must not be reported.
	Replaces map[int]int
	// Stored has the type of each input of float32 whose elements are stored in 16 bits. A run takes such an input with
	// its [StoredShape]. Only an output of uint32 with as many bytes may replace it.
	Stored map[int]program.Storage
}

// A compiler has what the graphs of a function and of its bodies share.
type compiler struct {
	tensors       []*tensor
	constantBytes int
	roomBytes     [rooms]int // the most that a task needs of each kind of buffer
	maxOperands   int
}

// constantHome is the home of the tensors that lie in the plan.
const constantHome = -1

// Compile returns the plan of a function that has passed its Check. Its time and memory depend on the number of
// operations and on the constants, but not on the sizes of other tensors. The plan shares the attributes of the
// operations, so these must not change.
func Compile(f *program.Function, options Options) *Plan {
	p := &Plan{inputs: slices.Clone(f.Inputs), outputs: f.OutputShapes()}
	c := new(compiler)
	g := c.newGraph()
	inputs := make([]view, len(f.Inputs))
	for i, shape := range f.Inputs {
		inputs[i] = c.newHome(shape, 1+i).as(shape.Dims...)
		if storage := options.Stored[i]; storage != "" {
			inputs[i].of.storage, p.inputs[i] = storage, StoredShape(shape)
		}
	}
	outputs := g.own(g.allWidened(g.lower(f, inputs)))
	var replaced, replacing []*tensor
	for i, t := range outputs {
		if input, ok := options.Replaces[i]; ok && t.len > 0 {
			replaced, replacing = append(replaced, inputs[input].of), append(replacing, t)
		} else {
			t.placeIn(c.newHome(p.outputs[i], 1+len(inputs)+i), 0)
		}
		t.needsCanonicalNaNs = t.typ.IsFloat()
	}
	for _, i := range options.Intermediate {
		outputs[i].needsCanonicalNaNs = false
	}
	arena := c.newHome(program.Uint8.Of(0), arenaHome)
	steps := schedule(g.steps(outputs))
	if len(replaced) > 0 {
		steps = postpone(steps)
	}
	lastRead := lastReads(steps)
	placeInOutputs(outputs, steps, lastRead)
	copies := replace(replaced, replacing, steps, lastRead)
	placeAll(arena, steps, lastRead)
	c.resolvePlaces()
	steps = bundleSteps(steps)

	reports := reportsAfter(steps, options.Reported, 1+len(inputs))
	for _, s := range steps {
		p.steps = append(appendWithCanonicalNaNs(p.steps, s), reports[s]...)
	}
	if len(copies) > 0 {
		p.steps = append(p.steps, copies)
	}
	p.maxOperands = c.maxOperands
	p.memory = Memory{Constants: c.constantBytes, Workspace: arena.len, Thread: c.threadBytes()}
	return p
}

// Memory returns how much memory the plan needs.
func (p *Plan) Memory() Memory { return p.memory }

func (p *Plan) homes() int { return 1 + len(p.inputs) + len(p.outputs) }

func (c *compiler) newHome(shape program.Shape, home int) *tensor {
	t := c.newTensor(shape.Type, shape.Len())
	t.placed, t.home = true, home
	return t
}

// own returns, for each view, a tensor of its own that a node of the graph writes in every run.
func (g *graph) own(views []view) []*tensor {
	tensors, isTaken := make([]*tensor, len(views)), map[*tensor]bool{}
	for i, v := range views {
		tensors[i] = v.of
		if v.Len() == 0 {
			tensors[i] = g.newTensor(v.of.typ, 0)
		} else if !v.isWhole() || v.of.node == nil || v.of.invariant || isTaken[v.of] {
			tensors[i] = g.newTensor(v.of.typ, v.Len())
			n := &node{code: copyCode, args: []view{v.with(v.Merged())}, results: []*tensor{tensors[i]}}
			g.add(n)
			n.once, tensors[i].invariant = false, false
		}
		isTaken[tensors[i]] = true
	}
	return tensors
}

// resolvePlaces makes the place of every tensor relative to its home, and drops what only the compiler needs.
func (c *compiler) resolvePlaces() {
	for _, t := range c.tensors {
		t.resolvePlace()
		t.node, t.size = nil, t.bytes()
	}
}

func (t *tensor) resolvePlace() {
	if outer := t.within; outer != nil {
		outer.resolvePlace()
		t.within, t.home, t.offset = nil, outer.home, outer.offset+t.offset
	}
}

func tasksOf(steps []*step) []task {
	tasks := make([]task, len(steps))
	for i, s := range steps {
		tasks[i] = s.task
	}
	return tasks
}

// needRoom records that a task uses so many bytes of one kind of a thread's buffers.
func (c *compiler) needRoom(room, bytes int) { c.roomBytes[room] = max(c.roomBytes[room], bytes) }

func (c *compiler) threadBytes() int {
	total := 1 << 20 // for the packed blocks of products, and other buffers of a fixed size
	for _, bytes := range c.roomBytes {
		total += bytes
	}
	return total
}
