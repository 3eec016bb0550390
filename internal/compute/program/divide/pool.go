package divide

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A pooled step is not divided, but repeated: each microbatch is a whole batch, and runs the function as it is. The
// batches meet only at the values that the front end has marked, which are the gradients, and at the end of the step.
//
//	batch 0   forward, backward ─┐
//	batch 1   forward, backward ─┴─ sum ─► optimizer ─► next state, logs
//
// So a value is local if it depends on the batch or on a seed other than through such a sum, and otherwise shared.
// pool_rules.go has the rules for the variables, and pool_state.go those for the logs.

// A Pooling describes a pooled step beyond its function.
type Pooling struct {
	State   []program.Variable
	Summed  []program.Value // as program.Step.Pooled
	Batches int             // the most that a step pools

	Assertions int // the number of the last outputs that are violations
	Results    int // the number of the outputs before these that have a row for each batch, and are no mean
}

// GradientName is the Transfer.Name of the sums of Pooling.Summed.
const GradientName = "a gradient"

// NewPooled returns the plan in which each microbatch runs f on a whole batch. Its functions do not depend on
// Pooling.Batches, apart from the size of the gathers, and a step may leave out any microbatches but the first. f and
// version are as in [New].
//
// It fails if f changes a variable in a way that has no rule.
func NewPooled(f *program.Function, p Pooling, version int) (*Plan, error) {
	plan, err := newPooledPlan(f, p, version)
	if err != nil {
		return nil, fmt.Errorf("pooling the steps of several batches: %w", err)
	}
	return plan, nil
}

func newPooledPlan(f *program.Function, p Pooling, version int) (*Plan, error) {
	if err := f.Check(); err != nil {
		return nil, err
	}
	states := len(p.State)
	if states >= len(f.Inputs) || f.Inputs[states].Rank() == 0 || p.Batches < 1 {
		return nil, errors.New("there is no batch")
	}
	samples := f.Inputs[states].Dims[0]
	guesses := numerics.GuessedPooling.In(version)
	if guesses {
		p.Assertions, p.Results = 0, 0 // they are treated as logs
	}
	f = simplify(withSums(f, p.Summed, guesses))
	if deferred, isChanged := deferProducts(f, 1); isChanged {
		f = simplify(deferred)
	}
	g, err := newPooler(f, p).lower(guesses)
	if err != nil {
		return nil, err
	}
	var change [sha256.Size]byte
	if !guesses {
		change = digestChange(g, states)
	}

	s := newSchedule(g, version)
	ones := batch{bundle: 1, sizes: slices.Repeat([]int{1}, p.Batches), distinct: []int{1}}
	plan := assemble([]*lowered{g}, s, ones)
	for i := range plan.Microbatches {
		plan.Microbatches[i].Size = samples
	}
	plan.States, plan.BatchTensors, plan.Numerics, plan.IsPooled = states, len(f.Inputs)-states, version, true
	plan.Change, plan.Report = change, newReport(plan, g, s)
	return plan, plan.check()
}

// withSums returns a function like f, in which the users of some values get their sums over all batches. Unless
// mayMerge is set, two sums stay apart if their terms are equal, since those of another batch may differ.
func withSums(f *program.Function, summed []program.Value, mayMerge bool) *program.Function {
	isSummed := make([]bool, len(f.Shapes()))
	for _, v := range summed {
		isSummed[v] = true
	}
	g := newGraph(f.Inputs, len(f.Ops)+len(summed))
	numbers := sequence(value(0), len(f.Inputs)) // in g, of each value of f
	for _, op := range f.Ops {
		op.Args = pick(numbers, op.Args)
		for _, v := range sequence(g.emit(op), len(op.Results)) {
			if isSummed[len(numbers)] {
				sum := g.apply(sumCode, v)
				if !mayMerge {
					sum.Axis = len(numbers)
				}
				v = g.emit(sum)
			}
			numbers = append(numbers, v)
		}
	}
	g.Outputs = pick(numbers, f.Outputs)
	return &g.Function
}

// A pooler lowers the function of a pooled step.
type pooler struct {
	Pooling
	from *graph
	to   *lowered

	own    []value // by value of from: what the first batch computes for it, or each if it is local
	seen   []value // likewise, but each batch has its own counters, even where it reads nothing else of its own
	number value   // of the batch within the step
	count  value   // of the batches of the step, as float32
}

func newPooler(f *program.Function, p Pooling) *pooler {
	inputs := append(slices.Clone(f.Inputs), program.Int32.Of())
	sites := slices.Repeat([]site{local}, len(inputs))
	clear(sites[:len(p.State)])
	to := &lowered{graph: newGraph(inputs, 2*len(f.Ops)), sites: sites, rounds: make([]int, len(inputs))}
	return &pooler{Pooling: p, from: graphOf(f), to: to, number: value(len(f.Inputs))}
}

func (p *pooler) lower(guesses bool) (*lowered, error) {
	p.count = p.sum(p.emit(scalar(program.Float32, 1)), "the number of batches")
	p.own = sequence(value(0), len(p.from.Inputs))
	for i, v := range p.State {
		if v.Role == program.Seed && v.Shape.Type.IsInteger() {
			p.own[i] = p.keyed(value(i))
		}
	}
	lowerState := p.lowerInOrder
	if guesses {
		lowerState = p.lowerByGuesses
	}
	next, err := lowerState()
	if err != nil {
		return nil, err
	}
	p.to.Outputs = append(next, p.logs(next)...)
	return p.to, nil
}

// emit appends an operation, which is local if one of its operands is, and returns its first result.
func (p *pooler) emit(op program.Op) value {
	if slices.ContainsFunc(op.Args, p.isLocal) {
		return p.to.emitAt(local, op)
	}
	return p.to.emitAt(shared, op)
}

func (p *pooler) isLocal(v value) bool { return p.to.sites[v] == local }

// exchange returns the result of an exchange to which each batch sends a value, even if that is shared.
func (p *pooler) exchange(code program.Code, v value, whole shape, name string) value {
	part := p.to.emitAt(local, p.to.reshape(v, p.to.shapes[v].Dims...))
	return p.to.emitAt(exchanged, program.Op{Code: code, Args: []value{part}, Results: []shape{whole}, Origin: name})
}

// gather returns the values of all batches along a new first axis. Those of absent batches are zero.
func (p *pooler) gather(v value, name string) value {
	s := p.to.shapes[v]
	return p.exchange(gatherCode, v, s.Type.Of(append([]int{p.Batches}, s.Dims...)...), name)
}

// sum returns the sum of a number over all batches.
func (p *pooler) sum(v value, name string) value {
	if s := p.to.shapes[v]; s.Type == program.Float32 {
		return p.exchange(sumCode, v, s, name)
	}
	return p.emit(p.to.reduce(program.Add, p.gather(v, name), 0))
}

// divided returns a tensor of floats, divided by a scalar.
func (p *pooler) divided(v, divisor value) value {
	return p.emit(p.to.apply(program.Divide, v, p.filled(p.to.shapes[v], divisor)))
}

// rows returns the value of each batch along a new first axis, also if all batches have the same.
func (p *pooler) rows(v value, name string) value {
	if p.isLocal(v) {
		return p.gather(v, name)
	}
	dims := append([]int{p.Batches}, p.to.shapes[v].Dims...)
	return p.emit(p.to.broadcast(v, dims, sequence(1, len(dims)-1)...))
}

// first returns the value that the first batch has.
func (p *pooler) first(v value, name string) value { return p.ofBatch(p.gather(v, name), 0) }

// ofBatch returns one batch's part of the result of gather.
func (p *pooler) ofBatch(all value, batch int) value {
	dims := p.to.shapes[all].Dims[1:]
	slice := program.Op{Code: program.Slice, Args: []value{all}, Results: p.to.like(all, append([]int{1}, dims...))}
	slice.Ranges = []program.Range{{Start: batch, Limit: batch + 1, Stride: 1}}
	for _, dim := range dims {
		slice.Ranges = append(slice.Ranges, program.Range{Limit: dim, Stride: 1})
	}
	return p.emit(p.to.reshape(p.emit(slice), dims...))
}

// filled returns a tensor of some shape whose elements are a scalar of any type.
func (p *pooler) filled(s shape, x value) value {
	converted := p.emit(program.Op{Code: program.Convert, Args: []value{x}, Results: []shape{s.Type.Of()}})
	return p.emit(p.to.broadcast(converted, s.Dims))
}

// seedStride separates the seeds of consecutive batches. It is odd, and far from any counter's increment.
const seedStride = 0x61c88647

// keyed returns a seed as a batch sees it. For the first batch, that is the seed itself.
func (p *pooler) keyed(seed value) value {
	distance := p.emit(p.to.apply(program.Multiply, p.number, p.emit(scalar(program.Int32, seedStride))))
	return p.emit(p.to.apply(program.Add, seed, p.filled(p.to.shapes[seed], distance)))
}
