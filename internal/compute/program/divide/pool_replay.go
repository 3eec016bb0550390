package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// Some variables advance with each batch, but not by a sum: a running maximum in a metric, a temperature that is
// multiplied by a constant, or a teacher that follows its student. The update repeats their change once for each batch,
// as separate steps would. For a metric, each batch sends the operands of that change. Weights take this way only with
// numerics.GuessedPooling, and otherwise that of pool_order.go.

// The limits of a replay.
const (
	mostReplayedBytes = 64 << 10 // that a batch sends; more means that the model itself depends on a metric
	mostReplayedOps   = 1 << 16  // for all batches, with those that select the operands
)

// A replay holds the operations that lead from the old values of some variables to their next ones.
type replay struct {
	*pooler
	variables []int
	reads     []bool // by value of the function: whether it changes from one repetition to the next
	ops       []int  // of the function, in their order
	isNeeded  []bool // by value of the function

	// gathered has the values of all batches, by entry of ops and by operand. It is nil if all have the same operands.
	gathered [][]value
}

func (p *pooler) newReplay(variables []int, reads []bool) *replay {
	r := &replay{pooler: p, variables: variables, reads: reads, isNeeded: make([]bool, len(reads))}
	for _, output := range pick(p.from.Outputs, variables) {
		r.isNeeded[output] = true
	}
	for i, op := range slices.Backward(p.from.Ops) {
		if results := p.from.results(i); reads[results[0]] && slices.Contains(pick(r.isNeeded, results), true) {
			r.ops = append(r.ops, i)
			for _, arg := range op.Args {
				r.isNeeded[arg] = true
			}
		}
	}
	slices.Reverse(r.ops)
	return r
}

// replayMetrics sets the next values of some metrics, and reports whether it could. If these read others, such as a
// count, it repeats all.
func (p *pooler) replayMetrics(metrics []int, next []value, reads []bool) bool {
	var all []int
	for i, v := range p.State {
		if v.Role == program.Metric && reads[p.from.Outputs[i]] {
			all = append(all, i)
		}
	}
	r := p.newReplay(metrics, reads)
	if len(slices.DeleteFunc(slices.Clone(all), func(i int) bool { return !r.isNeeded[i] })) > len(metrics) {
		r = p.newReplay(all, reads)
	}
	return r.gatherOperands() && r.repeat(next)
}

// replayWeights sets the next values of some weights that are equal for all batches, and reports whether it could. They
// see the counters of each batch. What they do to the gradients and to the marked means is not repeated.
func (p *pooler) replayWeights(weights, counters []int, next []value, isMean []bool) bool {
	all, reads := slices.Concat(weights, counters), make([]bool, len(p.from.shapes))
	for _, i := range all {
		reads[i] = true
	}
	p.propagate(reads, func(v value) bool { return p.to.sites[p.own[v]] == shared && !isMean[v] })
	all = slices.DeleteFunc(all, func(i int) bool { return !reads[p.from.Outputs[i]] })
	replayed := slices.Clone(next)
	if !p.newReplay(all, reads).repeat(replayed) {
		return false
	}
	for _, i := range weights { // a counter keeps its sum, whose terms may be the sizes of the batches
		next[i] = replayed[i]
	}
	return true
}

// gatherOperands sets gathered, and reports whether that is small. It includes constants, such as the batch's size.
func (r *replay) gatherOperands() bool {
	bytes := 0
	for _, op := range pick(r.from.Ops, r.ops) {
		operands := make([]value, len(op.Args))
		for k, arg := range op.Args {
			if r.reads[arg] {
				continue
			}
			if bytes += r.from.shapes[arg].Bytes(); bytes > mostReplayedBytes {
				return false
			}
			operands[k] = r.gather(r.seen[arg], "an operand of the metrics")
		}
		if op.Code == sumCode {
			return false
		}
		r.gathered = append(r.gathered, operands)
	}
	return true
}

// repeat sets the next values of the variables, unless that would take too many operations.
func (r *replay) repeat(next []value) bool {
	if sizeOf(pick(r.from.Ops, r.ops))+2*len(r.variables) > mostReplayedOps/r.Batches {
		return false
	}
	state := map[value]value{}
	for batch := range r.Batches {
		r.apply(state, batch)
	}
	for _, i := range r.variables {
		next[i] = state[value(i)]
	}
	return true
}

// sizeOf counts some operations, their operands and those of their bodies.
func sizeOf(ops []program.Op) (size int) {
	for _, op := range ops {
		size += 1 + len(op.Args)
		for _, body := range op.Bodies {
			size += sizeOf(body.Ops)
		}
	}
	return size
}

// apply advances the variables by one batch, unless the step lacks that. state has those that have been advanced.
func (r *replay) apply(state map[value]value, batch int) {
	current := func(v value) value {
		if advanced, ok := state[v]; ok {
			return advanced
		}
		return r.own[v]
	}
	for entry, i := range r.ops {
		op := r.from.Ops[i]
		op.Args = slices.Clone(op.Args)
		for k, arg := range op.Args {
			op.Args[k] = current(arg)
			if !r.reads[arg] && r.gathered != nil {
				op.Args[k] = r.ofBatch(r.gathered[entry][k], batch)
			}
		}
		first := r.emit(op)
		for k, v := range r.from.results(i) {
			state[v] = first + value(k)
		}
	}
	args := []value{r.emit(scalar(program.Float32, float64(batch))), r.count}
	isPresent := r.emit(program.Op{Code: program.Less, Args: args, Results: []shape{program.Bool.Of()}})
	var selected []value
	for _, i := range r.variables {
		condition := r.emit(r.to.broadcast(isPresent, r.State[i].Shape.Dims))
		choice := r.to.apply(program.Select, condition, current(r.from.Outputs[i]), current(value(i)))
		selected = append(selected, r.emit(choice))
	}
	for k, i := range r.variables {
		state[value(i)] = selected[k]
	}
}
