package exact

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// ResetShort is Reset for a sum to which this process adds a single term, while others may have more. AddBlock writes that term
// to dst, which is as long as the vector and may be the gradient itself. It is written as float32, which exactly represents the
// integers that one gradient is rounded to, and cuts memory traffic to a third. Acc then does not hold the sum, and Memory is
// free for the totals, which must be computed from dst.
func (s *Sum) ResetShort(exps []int16, dst []float32) {
	if len(dst) != len(s.acc) {
		panic(fmt.Sprintf("exact: memory for %d elements of a sum of %d", len(dst), len(s.acc)))
	}
	s.Reset(exps)
	s.short = dst
}

// Short reports whether the last reset was ResetShort.
func (s *Sum) Short() bool { return s.short != nil }

// addShort rounds a block of the only gradient.
func (s *Sum) addShort(b *block, g []float32, room []float64) (ints uint64, field uint8) {
	if b.added > 1 {
		panic("exact: a second term of a short sum")
	}
	dst, scale := s.short[b.Lo:b.Hi], s.scale[b.tensor]
	if kernel.CanRegrid(1/scale, scale) {
		return kernel.Regrid(dst, g, 1/scale, scale)
	}
	total := room[:len(g)] // not the block's own totals, so that their pages are never touched
	ints, field = kernel.RoundNew(total, g, scale)
	kernel.Shorten(dst, total) // lossless unless g exceeds its grid
	return ints, field
}
