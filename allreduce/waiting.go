package allreduce

import (
	"slices"
)

// Debt describes what the op in progress is waiting for from a peer.
type Debt uint8

// The values of Debt, in increasing order of severity.
const (
	Nothing Debt = iota
	Others       // a result, or another rank's header: the peer may itself be waiting for it
	Own          // the peer's own header or summand
)

// Owes returns what the op in progress is waiting for from a peer.
func (r *Reducer) Owes(peer int) (d Debt) {
	if !r.busy {
		return Nothing
	}
	for rank, h := range r.plan.Heads {
		if !r.arrived[rank] && h.Parent == peer {
			d = Others
			if rank == peer {
				return Own
			}
		}
	}
	for i := range r.segments {
		s := &r.segments[i]
		if s.summands > 0 {
			if child := slices.Index(r.summands(s.chunk), peer); child >= 0 && !r.received[s.children+child] {
				return Own
			}
		}
		if !s.done && r.trees[s.chunk].Parent == peer {
			d = Others
		}
	}
	return d
}
