package traced

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

// The constants of the default microbatch. Work is in the unit of divide.Report.
const (
	usualMicrobatches = 8
	leastWork         = 4 << 20 // of a microbatch, about 0.1 ms
	workPerElement    = 600     // of the gradient; writing, rounding and adding it then take a tenth of the time
	leastLoopSamples  = 16      // with fewer, the products in the loop of a recurrent layer are slow
)

// DefaultMicrobatch returns a size that gives several machines work, and costs a single one little. limit says why
// it is not smaller.
func (s *Step) DefaultMicrobatch() (size int, limit string) {
	count, limit := usualMicrobatches, "a traced step has at most 8 microbatches by default"
	affordable := s.plan.Report.DividedWork / float64(leastWork+workPerElement*int64(s.program.GradientLen()))
	if affordable < usualMicrobatches {
		count, limit = max(1, int(affordable)), "smaller microbatches would have too little work"
	}
	if most := max(1, s.BatchSize/leastLoopSamples); s.hasLoop() && most < count {
		count, limit = most, "smaller microbatches would slow down the model's loops"
	}
	for count&(count-1) != 0 { // a power of two suits most batches and most numbers of cores
		count &= count - 1
	}
	if count >= s.BatchSize {
		return 1, "each sample is a microbatch"
	}
	return (s.BatchSize + count - 1) / count, limit
}

func (s *Step) hasLoop() bool {
	return slices.ContainsFunc(s.plan.Stages, func(stage divide.Stage) bool {
		return slices.ContainsFunc(stage.Compute[0].Function.Ops, isLoopWithProduct)
	})
}

func isLoopWithProduct(op program.Op) bool {
	isProduct := func(inner program.Op) bool { return inner.Code == program.Dot }
	return op.Code == program.While && slices.ContainsFunc(op.Bodies[1].Ops, isProduct)
}
