package replica

import "errors"

// Restarts decides whether a node restarts after its Host has exited. The causes may come in any order, and each has
// its own limit. The zero value is that of a first start.
type Restarts struct {
	Returns   int                 // after expulsions
	adoptions map[[2][32]byte]int // tries, by the fingerprints of the own and the other run
}

// triesOfANight is how often a node tries to adopt one night, since the node that has it may be restarting too.
const triesOfANight = 5

// After reports whether the node restarts after an error, and counts that restart. For an adoption, it calls take,
// which copies what the next start needs and reports whether it could.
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
	if isNight := e.Other.Night.Rows > 0 && !e.Take.Numerics; !isNight {
		return r.adoptions[runs] == 1 && take(e)
	}
	if r.adoptions[runs] > triesOfANight {
		return false
	}
	take(e) // after a failure, it meets the others again with its own night
	return true
}
