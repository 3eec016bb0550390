package divide

import "slices"

// leastSaving is the number of bytes from which it pays to exchange a later value in place of earlier ones.
const leastSaving = 256

// A sumMerger keeps sums partial through linear operations where that saves bytes. For example, the gradient of a
// weight that is used twice is added up in each microbatch, and exchanged once. If nothing is saved, the operations run
// after the exchange, once per node.
type sumMerger struct {
	*lowering
	uses []int // of each value of the undivided function
	// costs has, for each sum, the bytes of the exchanges that only this value needs. It is 0 for other values.
	costs []int
}

func newSumMerger(l *lowering) *sumMerger {
	return &sumMerger{l, l.from.countUses(), make([]int, len(l.from.shapes))}
}

// visit follows the lowering of operation i. It may add a partial form of its result, and replace the whole one.
func (m *sumMerger) visit(i int) {
	a := m.from
	for _, v := range a.results(i) {
		if a.places[v] == summed {
			m.costs[v] = a.shapes[v].Bytes()
		}
	}
	if _, isVariance := a.variances[i]; isVariance || a.splits[i] != nil {
		return
	}
	op, result := &a.Ops[i], a.firsts[i]
	isSum, cost := make([]bool, len(op.Args)), 0
	for j, v := range op.Args {
		if m.uses[v] == 1 && m.costs[v] > 0 { // with other uses, it is exchanged anyway
			isSum[j], cost = true, cost+m.costs[v]
		}
	}
	if !slices.Contains(isSum, true) {
		return
	}
	s := linearSplit(op, isSum)
	if s == nil {
		return
	}
	if args := m.getAll(op.Args, s.operands); m.to.roundOf(args) > m.to.roundOf(pick(args, indicesOf(isSum))) {
		return // the terms would wait for another operand, which could add a round
	}
	m.lowerSplit(i, s)
	m.costs[result] = cost
	if bytes := op.Results[0].Bytes(); bytes+leastSaving <= cost {
		m.forms[form{result, whole}] = m.combine(m.get(result, summed), summed.combiner)
		m.costs[result] = bytes
	}
}
