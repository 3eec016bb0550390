package step

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/crc"
)

// While a device holds a state, the vectors of its variables are a mirror, which updates leave behind. So code that may
// meet a program calls refresh before it reads them, and willWrite before it changes them. Checksums come from the
// device. Checkpoints, joins and standby then need not know where a state is. Without a device, all this does nothing.

// refresh makes the vectors current, unless the state is lost.
func (s *State) refresh() {
	if s.resident != nil {
		s.resident.Fetch(s.ofProgram())
	}
}

// willReplace is called before all vectors are overwritten.
func (s *State) willReplace() {
	if s.resident != nil {
		s.resident.Forget(s.ofProgram())
	}
}

// willWrite is called before a part of the vectors is changed.
func (s *State) willWrite() {
	s.refresh()
	s.willReplace()
}

// Lost returns the failure of a device that had the only current copy of the variables, or nil. The vectors of a lost
// state are undefined, and its checksums never match them. Its node must end without passing anything on.
func (s *State) Lost() error {
	if s.resident == nil {
		return s.loss
	}
	return cmp.Or(s.loss, s.resident.Lost(s.ofProgram()))
}

// checksum is [Checksum] for parts of the state's vectors.
func (s *State) checksum(parallel ParallelFor, vectors [][]float32) (sum uint32) {
	held := s.resident.Checksums(vectors)
	if slices.ContainsFunc(held, func(sum *uint32) bool { return sum != nil }) {
		for i, vector := range vectors {
			if held[i] == nil {
				held[i] = new(Checksum(parallel, vectors[i:i+1]))
			}
			sum = crc.Join(sum, *held[i], (len(vector)+pieceLen-1)/pieceLen)
		}
	} else {
		sum = Checksum(parallel, vectors)
	}
	if s.Lost() != nil {
		return ^sum
	}
	return sum
}

// OnHost returns the gradient with all its values. Those of a node that trains alone stay on its device unless someone
// asks for them, before the next computation.
func (g Gradient) OnHost() (Gradient, error) {
	if g.fetch == nil {
		return g, nil
	}
	carried, err := g.fetch(g.Dense)
	return Gradient{Dense: g.Dense, Carried: carried}, err
}
