package traced

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

func TestMicrobatchesShareCallsAsFarAsTheirSizesAndIndicesAllow(t *testing.T) {
	plan := &divide.Plan{Microbatches: []divide.Microbatch{{}, {}, {}, {}, {}, {Variant: 1}}}
	for largest, want := range map[int][]int{1000: {5, 1}, 1 << 28: {2, 2, 1, 1}, 1 << 30: {1, 1, 1, 1, 1, 1}} {
		s := &Step{plan: plan, largestLocal: largest}
		var share Share
		for i := range plan.Microbatches {
			share.Units = append(share.Units, Unit{s, i})
		}
		var copies []int
		for _, g := range share.groups() {
			copies = append(copies, g.copies)
		}
		if !slices.Equal(copies, want) {
			t.Errorf("with values of %d elements, the groups have %v microbatches, want %v", largest, copies, want)
		}
	}
}
