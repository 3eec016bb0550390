package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A metric that is no sum, such as a running maximum, has no mean either. So each batch sends what it gives the
// metrics, and the update applies that batch after batch, as separate steps would.

// mostReplayedBytes bounds what a batch sends for that. More means that the model itself depends on a metric.
const mostReplayedBytes = 64 << 10

// A replay holds the operations that lead from the old metrics to the next ones.
type replay struct {
	*pooler
	metrics []int     // the variables
	ops     []int     // of the function, in their order
	reads   []bool    // by value of the function: whether it depends on a metric
	given   [][]value // by entry of ops and by operand: the values of all batches, unless it depends on a metric
}

// replayMetrics sets the next values of all metrics, and reports whether it could.
func (p *pooler) replayMetrics(next []value, reads []bool) bool {
	r := &replay{pooler: p, reads: reads}
	isNeeded := make([]bool, len(reads))
	for i, v := range p.State {
		if output := p.from.Outputs[i]; v.Role == program.Metric && reads[output] {
			r.metrics, isNeeded[output] = append(r.metrics, i), true
		}
	}
	for i, op := range slices.Backward(p.from.Ops) {
		if results := p.from.results(i); reads[results[0]] && slices.Contains(pick(isNeeded, results), true) {
			r.ops = append(r.ops, i)
			for _, arg := range op.Args {
				isNeeded[arg] = true
			}
		}
	}
	slices.Reverse(r.ops)
	if len(r.ops) > program.MaxOps/p.Batches || !r.gatherOperands() {
		return false
	}
	state := sequence(value(0), len(p.State))
	for batch := range p.Batches {
		r.apply(state, batch)
	}
	for _, i := range r.metrics {
		next[i] = state[i]
	}
	return true
}

// gatherOperands sets given, and reports whether that is small. Constants count too, since one may be the batch's size.
func (r *replay) gatherOperands() bool {
	bytes := 0
	for _, op := range pick(r.from.Ops, r.ops) {
		given := make([]value, len(op.Args))
		for k, arg := range op.Args {
			if r.reads[arg] {
				continue
			}
			if bytes += r.from.shapes[arg].Bytes(); bytes > mostReplayedBytes {
				return false
			}
			given[k] = r.gather(r.own[arg], "an operand of the metrics")
		}
		if op.Code == sumCode {
			return false
		}
		r.given = append(r.given, given)
	}
	return true
}

// apply advances the metrics in a state by one batch, unless the step lacks that.
func (r *replay) apply(state []value, batch int) {
	numbers := map[value]value{}
	for i, v := range state {
		numbers[value(i)] = v
	}
	for entry, i := range r.ops {
		op := r.from.Ops[i]
		op.Args = slices.Clone(op.Args)
		for k, arg := range op.Args {
			if op.Args[k] = numbers[arg]; !r.reads[arg] {
				op.Args[k] = r.ofBatch(r.given[entry][k], batch)
			}
		}
		first := r.emit(op)
		for k, v := range r.from.results(i) {
			numbers[v] = first + value(k)
		}
	}
	args := []value{r.emit(scalar(program.Float32, float64(batch))), r.count}
	isPresent := r.emit(program.Op{Code: program.Less, Args: args, Results: []shape{program.Bool.Of()}})
	for _, i := range r.metrics {
		condition := r.emit(r.to.broadcast(isPresent, r.State[i].Shape.Dims))
		state[i] = r.emit(r.to.apply(program.Select, condition, numbers[r.from.Outputs[i]], state[i]))
	}
}
