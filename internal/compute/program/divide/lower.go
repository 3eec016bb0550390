package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A site says where an operation of a lowered graph runs.
type site uint8

const (
	shared    site = iota // once per node, on whole values
	local                 // in each microbatch
	exchanged             // between them; the code is sumCode or gatherCode
)

// The codes of exchanges, which exist only in a lowered graph.
const (
	sumCode    program.Code = "exchange_sum"
	gatherCode program.Code = "exchange_gather"
)

// A lowered graph is a function as a microbatch of one size sees it. Its last input is the microbatch's offset. The
// graphs for all sizes have the same operations on the same values, and differ only in shapes and attributes.
//
// Lowering emits every form in which a value may be needed, so many operations are unused.
type lowered struct {
	*graph
	sites     []site              // of each value
	rounds    []int               // of each value: the rounds of exchanges that it waits for
	obstacles map[int]*program.Op // for each shared operation that is whole for lack of a split: the one to blame
	ranks     map[value]int       // of the exchanges of a pooled step: see pool_digest.go
}

// A form is a value of the undivided function in some placement.
type form struct {
	value
	placement
}

// A lowering translates one assignment.
type lowering struct {
	batch
	size   int // of the microbatch
	from   *assignment
	to     *lowered
	offset value // of the microbatch, in bundles
	forms  map[form]value
	stacks map[value]value // see stack

	sizesConstants map[program.Type]value // see sizesAlong
}

func newLowering(a *assignment, b batch, size int) *lowering {
	l := &lowering{batch: b, size: size, from: a, offset: value(len(a.Inputs))}
	l.forms, l.stacks, l.sizesConstants = map[form]value{}, map[value]value{}, map[program.Type]value{}
	var inputs []shape
	var sites []site
	for i, input := range a.Inputs {
		p := a.places[i]
		l.forms[form{value(i), p}] = value(i)
		inputs, sites = append(inputs, p.part(input, b.samples, size)), append(sites, siteOf(p))
	}
	inputs, sites = append(inputs, program.Int32.Of()), append(sites, local)
	l.to = &lowered{newGraph(inputs, 2*len(a.Ops)), sites, make([]int, len(inputs)), map[int]*program.Op{}, nil}
	return l
}

func siteOf(p placement) site {
	if p == whole {
		return shared
	}
	return local
}

// lowerStep lowers the function of a step. Its outputs are whole.
func lowerStep(a *assignment, b batch, size int) *lowered {
	l := newLowering(a, b, size)
	bundle := l.emit(shared, scalar(program.Int32, float64(b.bundle)))
	l.offset = l.emit(local, l.to.apply(program.Divide, l.offset, bundle))
	sums := newSumMerger(l)
	for i := range a.Ops {
		l.lowerOp(i)
		sums.visit(i)
	}
	l.to.Outputs = l.getAll(a.Outputs, make([]placement, len(a.Outputs)))
	return l.to
}

// lowerBody lowers a body whose outputs have the given placements. That of a loop also passes the offset on.
func (l *lowering) lowerBody(a *assignment, outputs []placement, returnsOffset bool) *program.Function {
	inner := newLowering(a, l.batch, l.size)
	for i := range a.Ops {
		inner.lowerOp(i)
	}
	results := inner.getAll(a.Outputs, outputs)
	if returnsOffset {
		results = append(results, inner.offset)
	}
	return prune(inner.to.graph, sequence(0, len(inner.to.Inputs)), results)
}

// emit appends an operation and returns its first result.
func (l *lowering) emit(where site, op program.Op) value { return l.to.emitAt(where, op) }

// emitAt is graph.emit for an operation at some site.
func (g *lowered) emitAt(where site, op program.Op) value {
	round := g.roundOf(op.Args)
	if where == exchanged {
		round++
	}
	for range op.Results {
		g.sites, g.rounds = append(g.sites, where), append(g.rounds, round)
	}
	return g.emit(op)
}

// roundOf returns after how many rounds all of some values are available.
func (g *lowered) roundOf(values []value) (round int) {
	for _, v := range values {
		round = max(round, g.rounds[v])
	}
	return round
}

func (l *lowering) lowerOp(i int) {
	a := l.from
	op, s := &a.Ops[i], a.splits[i]
	l.to.origin = op.Origin
	v, isVariance := a.variances[i]
	switch {
	case isVariance:
		l.forms[form{a.firsts[i], whole}] = l.lowerVariance(op, v)
	case s == nil:
		l.lowerWhole(i)
		if slices.ContainsFunc(pick(a.places, op.Args), placement.isDivided) && l.samples > 1 {
			l.to.obstacles[len(l.to.Ops)-1] = a.culprit(i)
		}
	case len(op.Bodies) > 0:
		l.lowerControl(i, s)
	default:
		l.lowerSplit(i, s)
	}
	for _, s := range a.furtherSplits(i) {
		l.lowerSplit(i, s)
	}
}

// lowerWhole emits operation i as it is.
func (l *lowering) lowerWhole(i int) {
	op := l.from.Ops[i]
	op.Args = l.getAll(op.Args, make([]placement, len(op.Args)))
	first := l.emit(shared, op)
	for k, v := range l.from.results(i) {
		l.forms[form{v, whole}] = first + value(k)
	}
}

// lowerSplit emits a microbatch's part of operation i.
func (l *lowering) lowerSplit(i int, s *split) {
	op := l.localized(l.from.Ops[i], s)
	var first value
	if op.Code == program.Random {
		first = l.randomPart(op, l.from.Ops[i].Results[0], s.results[0])
	} else {
		first = l.emit(local, op)
	}
	for k, v := range l.from.results(i) {
		l.forms[form{v, s.results[k]}] = first + value(k)
	}
}

// localized returns an operation with the operands, results and attributes that it has in a microbatch.
func (l *lowering) localized(op program.Op, s *split) program.Op {
	op.Args, op.Results = l.getAll(op.Args, s.operands), slices.Clone(op.Results)
	for k, p := range s.results {
		op.Results[k] = p.part(op.Results[k], l.samples, l.size)
	}
	if len(op.Args) == 0 || !s.operands[0].isDivided() {
		return op
	}
	axis := s.operands[0].axis
	scaled := func(n int) int { return n / l.samples * l.size }
	switch op.Code {
	case program.Slice:
		op.Ranges = slices.Clone(op.Ranges)
		r := &op.Ranges[axis]
		r.Start, r.Limit = scaled(r.Start), scaled(r.Limit)
	case program.Pad:
		op.Padding = slices.Clone(op.Padding)
		p := &op.Padding[axis]
		p.Low, p.High = scaled(p.Low), scaled(p.High)
	case program.Gather:
		op.Sizes = slices.Clone(op.Sizes)
		op.Sizes[axis] = max(scaled(op.Sizes[axis]), 1) // it is 1 along a batch axis
	}
	return op
}

// randomPart emits the microbatch's part of the random bits of a whole tensor.
func (l *lowering) randomPart(op program.Op, all shape, p placement) value {
	part := op.Results[0]
	before, after := p.around(all, l.samples)
	op.Args = slices.Concat(op.Args[:1], l.starts())
	op.Sizes = []int{before, l.samples, after}
	op.Results = []shape{all.Type.Of(before, l.size, after)}
	return l.emit(local, l.to.reshape(l.emit(local, op), part.Dims...))
}

// lowerControl emits a loop or conditional twice. Its whole results depend only on whole operands, and the update may
// need them, so a shared copy computes them. The local copy computes the others.
func (l *lowering) lowerControl(i int, s *split) {
	op := l.localized(l.from.Ops[i], s)
	op.Args = append(op.Args, l.offset)
	if op.Code == program.While {
		op.Results = append(op.Results, program.Int32.Of())
		op.Bodies = []*program.Function{
			l.lowerBody(s.bodies[0], []placement{whole}, false),
			l.lowerBody(s.bodies[1], s.results, true),
		}
	} else {
		op.Bodies = make([]*program.Function, len(s.bodies))
		for k, branch := range s.bodies {
			op.Bodies[k] = l.lowerBody(branch, s.results, false)
		}
	}

	for _, where := range []site{shared, local} {
		isElsewhere := func(k int) bool { return k >= len(s.results) || siteOf(s.results[k]) != where }
		wanted := slices.DeleteFunc(sequence(0, len(s.results)), isElsewhere)
		if len(wanted) == 0 {
			continue
		}
		narrowed, kept := narrow(op, wanted)
		first := l.emit(where, narrowed)
		for position, k := range kept {
			if !isElsewhere(k) {
				l.forms[form{l.from.firsts[i] + value(k), s.results[k]}] = first + value(position)
			}
		}
	}
}
