package exact

// Adopt takes the place of Reset and of all additions, if another processor has rounded and added the terms. ints is
// the result of Ints, and fields has the largest exponent field among the float32 terms of each tensor. The totals
// must be in Memory before Acc is called.
func (s *Sum) Adopt(exps []int16, terms int, ints uint64, fields []uint8) {
	s.Reset(exps)
	for i := range s.blocks {
		b := &s.blocks[i]
		b.added, b.seen = terms, exponent(fields[b.tensor])
		b.ints, ints = ints, 0
	}
}
