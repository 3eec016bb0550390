package gpu

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

const (
	quad         = 4  // elements in an access of 16 bytes
	mostUnrolled = 32 // terms of a chain
)

// Multiprocessors is the number in an H100 or H200. It affects only the speed.
const Multiprocessors = 132

// An emitter writes the kernel of a group.
type emitter struct {
	*ptx.Kernel
	options   Tuning
	group     *group
	arguments map[*tensor]ptx.Value

	guard   ptx.Value               // of loads and stores
	outer   map[ptx.Value]ptx.Value // the guard that each was derived from
	given   ptx.Value               // the element of the group's product at the present position
	pending []func()                // stores, which wait so that the loads of a thread come first
	unroll  int                     // the most terms in an iteration of a chain
}

// emit sets the code, the arguments and the size of a group's launch.
func emit(g *group, options Tuning) {
	e := &emitter{options: options, group: g, unroll: mostUnrolled}
	e.arguments, e.outer = map[*tensor]ptx.Value{}, map[ptx.Value]ptx.Value{}
	switch t := g.leader; {
	case t == nil:
		e.mapKernel()
	case t.fold != nil:
		e.foldKernel()
	case t.product != nil:
		e.productKernel(t.product)
	default:
		e.eachThread(t.task.threads, func(thread ptx.Index) { t.task.run(e, thread) })
	}
	g.code, g.threads, g.sharedBytes = e.Text(), e.Threads(), e.SharedBytes()
}

func (e *emitter) begin(blocks, threads int) {
	e.Kernel, e.group.blocks = ptx.New(threads), blocks
	e.guard = e.Bool(true)
}

// eachThread writes a kernel of n threads. Few threads form small blocks, so that all multiprocessors get some.
func (e *emitter) eachThread(n int, body func(thread ptx.Index)) {
	threads := min(256, max(ptx.WarpSize, 1<<bits.Len(uint(n/(4*Multiprocessors)))))
	e.begin(ceilDiv(n, threads), threads)
	thread := e.Thread().PlusTimes(e.Block(e.group.blocks), threads)
	e.under(e.Below(thread, n), func() { body(thread) })
	e.flush()
}

// mapKernel computes a group of formulas.
func (e *emitter) mapKernel() {
	n, width := e.group.span, 1
	if n%quad == 0 && n >= e.options.manyThreads() && !e.group.isSerial && e.group.cost < 200 {
		width = quad
	}
	e.eachThread(n/width, func(thread ptx.Index) {
		for j := range width {
			e.computeAt(thread.Times(width).Next(j))
		}
	})
}

// computeAt stores the elements at one position of the group's formulas and of its product.
func (e *emitter) computeAt(i ptx.Index) {
	for _, t := range e.group.members {
		switch {
		case !t.escapes || t.fold != nil:
		case t.patch != nil:
			e.store(t, t.patch.place(e, i), t.formula(e, i))
		default:
			e.store(t, i, e.element(t, i))
		}
	}
}

// argument returns the address of a root, or the bits of a counter.
func (e *emitter) argument(t *tensor) ptx.Value {
	if _, ok := e.arguments[t]; !ok {
		e.arguments[t], e.group.args = e.Param(), append(e.group.args, t)
	}
	return e.arguments[t]
}

func (e *emitter) array(t *tensor) ptx.Array {
	root := t.root()
	return ptx.Array{
		Address: e.argument(root), Type: registerType(t.typ),
		IsBytes: t.typ.Size() == 1, ReadOnly: !e.group.writes(root),
	}
}

// element returns the element at a position of a tensor.
func (e *emitter) element(t *tensor, i ptx.Index) ptx.Value {
	switch {
	case t.isStored && t.group != e.group:
		return e.Load(e.array(t), i, e.guard)
	case t.product != nil:
		return e.given
	}
	i = e.Joined(i)
	return e.Remember(fmt.Sprint(t.id, " ", i, " ", e.guard), func() ptx.Value { return t.formula(e, i) })
}

// at returns the element of a view at some indices. Missing ones are 0.
func (e *emitter) at(v view, at []ptx.Index) ptx.Value {
	return e.element(v.of, positionOf(v.layout, at))
}

// nth returns element i of a view, in row-major order.
func (e *emitter) nth(v view, i ptx.Index) ptx.Value {
	return e.element(v.of, e.positionIn(v.layout, i))
}

func (e *emitter) positionIn(l layout, i ptx.Index) ptx.Index {
	l = l.Merged()
	return positionOf(l, e.Digits(i, l.Dims))
}

func (e *emitter) store(t *tensor, i ptx.Index, x ptx.Value) {
	array, guard := e.array(t), e.guard
	e.pending = append(e.pending, func() { e.Store(array, i, x, guard) })
}

func (e *emitter) flush() {
	for _, store := range e.pending {
		store()
	}
	e.pending = nil
}

// under lets the loads and stores of body happen only where p is true.
func (e *emitter) under(p ptx.Value, body func()) {
	outer := e.guard
	if e.guard = outer.And(p); e.guard != outer {
		e.outer[e.guard] = outer
	}
	if !e.guard.Is(false) {
		body()
	}
	e.guard = outer
}

// when returns the result of compute where p is true, and otherwise fill.
func (e *emitter) when(p, fill ptx.Value, compute func() ptx.Value) ptx.Value {
	x, isZeroElsewhere := fill, false
	e.under(p, func() {
		x = compute()
		for guard, ok := e.GuardOf(x); ok && !isZeroElsewhere; guard, ok = e.outer[guard] {
			isZeroElsewhere = guard == e.guard
		}
	})
	if isZeroElsewhere && fill == fill.Like(0) {
		return x
	}
	return p.Select(x, fill)
}

func (e *emitter) zero(typ program.Type) ptx.Value { return e.Bits(registerType(typ), 0) }

func (e *emitter) identity(how program.Code, typ program.Type) ptx.Value {
	return e.Bits(registerType(typ), identity(how, typ))
}

// A link changes the state of a chain by a term that has been loaded.
type link func(state []ptx.Value)

func combining(how program.Code, typ program.Type, term ptx.Value) link {
	return func(total []ptx.Value) { total[0] = combine(how, typ, total[0], term) }
}

// chained marks a formula as a chain whose terms have the given cost.
func (t *tensor) chained(terms []int, cost int) *tensor {
	t.cost, t.isSerial = cost*min(product(terms), mostUnrolled), product(terms) > mostUnrolled
	return t
}

// chain visits the terms of a box in row-major order, in one thread, and returns the final state. It loads several
// terms at a time, since the latency of memory would otherwise limit it.
func (e *emitter) chain(terms []int, state []ptx.Value, load func(term []ptx.Index) link) []ptx.Value {
	state, n, waiting := slices.Clone(state), product(terms), e.pending
	visit := func(first ptx.Index, count int) {
		e.pending = nil
		links := make([]link, count)
		for j := range links {
			links[j] = load(e.Digits(first.Next(j), terms))
		}
		for _, apply := range links {
			apply(state)
		}
		e.flush()
	}
	done := 0
	if n > e.unroll {
		count, variables := unrolling(terms, e.unroll), e.Variables(state)
		e.Loop(n/count, func(i ptx.Index) {
			state = variables.Get()
			visit(i.Times(count), count)
			variables.Set(state)
		})
		state = variables.Get()
		done = n - n%count
	}
	visit(ptx.At(done), n-done)
	e.pending = waiting
	return state
}

// unrolling returns how many terms an iteration should have. If they form a box, their indices need no divisions.
func unrolling(terms []int, most int) int {
	count := 1
	for _, dim := range slices.Backward(terms) {
		part := min(dim, most/count)
		for dim%part != 0 {
			part--
		}
		count *= part
		if part < dim {
			break
		}
	}
	if 3*count < most {
		return most
	}
	return count
}
