package divide

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// The limits of an order.
const (
	mostOrderedBytes = 8 << 20 // that a batch sends
	mostOrderedOps   = 1 << 18 // for all batches, as sizeOf counts them

	// mostOwnConstants is the size of the largest tensor whose change takes its constants from each batch. The steps
	// for batches of several sizes differ in such constants.
	mostOwnConstants = 4096
)

// An order repeats the change of some variables once for each batch, as separate steps would. Each batch sends the
// operands in which it differs from the others, and each node computes the rest.
type order struct {
	*sequencer
	wanted    []int           // the variables whose values the caller needs
	variables []int           // these, and all that their changes read
	given     map[value]value // the values of the function that are not repeated, since they are already pooled

	ops  []int   // of the function, in their order
	sent []value // of the function
}

func (s *sequencer) newOrder(wanted []int, r reach, given map[value]value) *order {
	o := &order{sequencer: s, wanted: wanted, given: given}
	isCheap, isRepeatedOp := s.cheapValues(), make([]bool, len(s.from.Ops))
	isNeeded := make([]bool, len(s.from.shapes))
	var pending []value
	for _, i := range wanted {
		pending = append(pending, value(i))
	}
	for len(pending) > 0 {
		v := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if _, isGiven := given[v]; isGiven || isNeeded[v] {
			continue
		}
		isNeeded[v] = true
		switch i := s.from.producers[v]; {
		case i < 0 && r.isRepeated[v]:
			o.variables, pending = append(o.variables, int(v)), append(pending, s.from.Outputs[v])
		case r.isRepeated[v] || isCheap[v]:
			isRepeatedOp[i], pending = true, append(pending, s.from.Ops[i].Args...)
		case s.isLocal(s.seen[v]):
			o.sent = append(o.sent, v)
		}
	}
	o.ops = indicesOf(isRepeatedOp)
	return o
}

// cheapValues marks the local tensors that are larger than what they need of a batch, such as the product of a weight
// and a rate.
func (s *sequencer) cheapValues() []bool {
	marks := make([]bool, len(s.from.shapes))
	isCostly := func(v value) bool { return s.isLocal(s.seen[v]) && !marks[v] && s.from.shapes[v].Len() > 1 }
	for i, op := range s.from.Ops {
		if v := s.from.firsts[i]; isCostly(v) {
			keepsSize := op.Code.IsElementwise() || op.Code == program.Reshape || op.Code == program.Transpose
			marks[v] = op.Code == program.Broadcast || keepsSize && !slices.ContainsFunc(op.Args, isCostly)
		}
	}
	return marks
}

// obstacle says why the change cannot be repeated, if it cannot.
func (o *order) obstacle() string {
	bytes := 0
	for _, v := range o.sent {
		bytes += o.from.shapes[v].Bytes()
	}
	if bytes > mostOrderedBytes {
		return "it is no sum and no moving average, and it needs more than 8 MiB of each batch"
	}
	if sizeOf(pick(o.from.Ops, o.ops))+2*len(o.variables) > mostOrderedOps/o.Batches {
		return "its change has too many operations to be repeated for each batch"
	}
	return ""
}

// An operand is a place in an operation of the function.
type operand struct{ op, index int }

// repeat returns the value of each wanted variable after all batches, and with hasViews that which a batch finds.
func (o *order) repeat(hasViews bool) (views, next map[int]value) {
	name := "an operand of " + o.State[o.wanted[0]].Name
	gathered, constants := make([]value, len(o.sent)), o.gatherConstants(name)
	for k, v := range o.sent {
		gathered[k] = o.gather(o.seen[v], name)
	}
	state := map[value]value{} // by value of the function
	maps.Copy(state, o.given)
	views, next = map[int]value{}, map[int]value{}
	for _, i := range o.wanted {
		views[i] = value(i)
	}
	for batch := range o.Batches {
		for k, v := range o.sent {
			state[v] = o.ofBatch(gathered[k], batch)
		}
		o.advance(state, constants, batch)
		isLater := o.isBelow(batch, o.number)
		for _, i := range o.wanted {
			next[i] = state[value(i)]
			if hasViews && batch+1 < o.Batches {
				views[i] = o.selected(isLater, next[i], views[i])
			}
		}
	}
	return views, next
}

// gatherConstants returns the scalar constants of all batches. Two that are equal in this step may differ in another.
func (o *order) gatherConstants(name string) map[operand]value {
	constants := map[operand]value{}
	for _, i := range o.ops {
		for k, arg := range o.from.Ops[i].Args {
			x, size := o.from.unspread(arg), o.from.shapes[arg].Len()
			if o.from.producer(x, program.Constant) != nil && o.from.shapes[x].Rank() == 0 && size <= mostOwnConstants {
				constants[operand{i, k}] = o.gather(o.seen[x], name)
			}
		}
	}
	return constants
}

// advance changes the variables in a state as one batch does, unless the step lacks that batch.
func (o *order) advance(state map[value]value, constants map[operand]value, batch int) {
	current := func(v value) value {
		if advanced, ok := state[v]; ok {
			return advanced
		}
		return o.seen[v]
	}
	for _, i := range o.ops {
		op := o.from.Ops[i]
		op.Args = slices.Clone(op.Args)
		for k, arg := range op.Args {
			op.Args[k] = current(arg)
			if all, isConstant := constants[operand{i, k}]; isConstant {
				op.Args[k] = o.emit(o.to.broadcast(o.ofBatch(all, batch), o.from.shapes[arg].Dims))
			}
		}
		first := o.emit(op)
		for k, v := range o.from.results(i) {
			state[v] = first + value(k)
		}
	}
	isPresent, after := o.isBelow(batch, o.count), make([]value, len(o.variables))
	for k, i := range o.variables {
		after[k] = o.selected(isPresent, current(o.from.Outputs[i]), current(value(i)))
	}
	for k, i := range o.variables {
		state[value(i)] = after[k]
	}
}

// isBelow returns whether a number is less than a scalar.
func (p *pooler) isBelow(number int, limit value) value {
	args := []value{p.emit(scalar(p.to.shapes[limit].Type, float64(number))), limit}
	return p.emit(program.Op{Code: program.Less, Args: args, Results: []shape{program.Bool.Of()}})
}

// selected returns x if a scalar condition holds, and otherwise y.
func (p *pooler) selected(condition, x, y value) value {
	return p.emit(p.to.apply(program.Select, p.emit(p.to.broadcast(condition, p.to.shapes[x].Dims)), x, y))
}
