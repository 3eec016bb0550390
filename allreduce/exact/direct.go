package exact

import (
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// ResetDirect is Reset for a sum whose terms are all added by this process. If it returns true, AddBlock computes the mean of
// each block as soon as its last term is added, while the block is in the cache; the result is bit-identical to that of Finish.
// Mean then returns the result and there are no totals, so Acc and Memory must not be used.
//
// It returns false, and acts like Reset, if a bit-identical result requires totals: the sum of two terms is rounded once in
// float32 too, that of three isn't. denom is as in Finish; for two terms it has to be a power of two.
//
// The mean of a single term is written to spare, which is as long as the vector and may be the gradient itself; its blocks
// must be added one at a time, or by AddBlockWith. The mean of two terms is in the memory of the totals.
func (s *Sum) ResetDirect(exps []int16, terms int, denom float64, spare []float32) bool {
	s.Reset(exps)
	if terms < 1 || terms > 2 {
		return false
	}
	for _, scale := range s.scale {
		if terms > 1 && !kernel.CanRegrid(1/scale, 1/denom) {
			return false
		}
	}
	s.direct, s.denom, s.mean = terms, denom, spare[:len(s.acc)]
	if terms > 1 {
		s.mean = unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(s.acc))), len(s.acc))
	}
	return true
}

// Direct reports whether the last ResetDirect has returned true, and there was no Reset since.
func (s *Sum) Direct() bool { return s.direct > 0 }

// Mean returns the result after ResetDirect, valid until the next reset.
func (s *Sum) Mean() []float32 { return s.mean }

// addDirect rounds a block of a gradient and adds it to the mean.
func (s *Sum) addDirect(b *block, g []float32, room []float64) (ints uint64, field uint8) {
	unit, mean := 1/s.scale[b.tensor], s.mean[b.Lo:b.Hi]
	switch {
	case s.direct == 1 && kernel.CanRegrid(unit, 1/s.denom):
		return kernel.Regrid(mean, g, unit, 1/s.denom)
	case s.direct == 1:
		total := room[:len(g)] // not the block's own totals, so that their pages are never touched
		ints, field = kernel.RoundNew(total, g, s.scale[b.tensor])
		finish(mean, total, unit, s.denom)
		return ints, field
	case b.added == 1:
		return kernel.Regrid(mean, g, unit, 1)
	default:
		return kernel.RegridAdd(mean, g, unit, 1/s.denom)
	}
}
