package nn

import "slices"

// The sum at the end of a residual block overwrites the output of the block's batch normalization, which nothing reads
// again. The ReLU then overwrites the sum. So a block of ResNet keeps two tensors of its widest shape instead of four:
//
//	conv ─► x ─► norm ─► y ─► add ─► y ─► relu ─► y

// planSumsInPlace lets each plain sum of a finished model overwrite a term, where that is possible.
func (m *Model) planSumsInPlace() {
	readers := make([]int, len(m.stages))
	for _, s := range m.stages {
		for _, from := range s.from {
			readers[from]++
		}
	}
	for _, h := range m.heads {
		readers[h.stage]++
	}
	for _, segment := range m.segments() { // the next segment is recomputed from its output
		readers[segment.hi-1]++
	}

	isSpare := func(stage int) bool { return readers[stage] == 1 && m.stages[stage].chain.endsWithNorm() }
	for _, s := range m.stages {
		if sum, ok := s.merger.(elementwise); ok && sum.how == adding && sum.plain() {
			sum.overwritten = slices.IndexFunc(s.from, isSpare)
			s.merger = sum
		}
	}
}

// endsWithNorm reports whether the last operation is a batch normalization whose backward pass ignores its output.
func (c *chain) endsWithNorm() bool {
	if len(c.plans) == 0 {
		return false
	}
	norm, ok := c.plans[len(c.plans)-1].(batchNorm)
	return ok && norm.end.apply == nil
}
