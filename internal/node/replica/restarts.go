package replica

import "errors"

// Restarts decides whether a node restarts after its Host has exited. The causes may come in any order, and each has
// its own limit. The zero value is that of a first start.
type Restarts struct {
	Returns   int                 // after expulsions
	adoptions map[[2][32]byte]int // tries, by the fingerprints of the own and the other run
}

// triesOfAnAdoption is how often a node tries to adopt one run, since the node that has it may be restarting too.
const triesOfAnAdoption = 5

// After reports whether the node restarts after an error, and counts that restart. For an adoption, it calls take,
// which copies what the next start needs, and returns false if this node can never adopt that run. After a failed copy,
// the node meets the others again with its own run.
func (r *Restarts) After(ended error, take func(*AdoptError) bool) bool {
	if Returns(ended, r.Returns) {
		r.Returns++
		return true
	}
	e, ok := errors.AsType[*AdoptError](ended)
	if !ok {
		return false
	}
	if r.adoptions == nil {
		r.adoptions = map[[2][32]byte]int{}
	}
	runs := [2][32]byte{e.Own.Fingerprint(), e.Other.Fingerprint()}
	r.adoptions[runs]++
	return r.adoptions[runs] <= triesOfAnAdoption && take(e)
}
