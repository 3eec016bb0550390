package replica

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// Restarts decides whether a node restarts after its Host has exited. The causes may come in any order, and each has
// its own limit. The zero value is that of a first start.
type Restarts struct {
	Returns   int                   // after expulsions
	adoptions map[[2][32]byte]tries // by the fingerprints of the own and the other run
}

// tries are those to adopt one run.
type tries struct {
	count  int
	failed error // why the last copy has failed; nil if it has not
}

// triesOfAnAdoption is how often a node tries to adopt one run, since the node that has it may be restarting too.
const triesOfAnAdoption = 5

// After reports whether the node restarts after an error, and counts that restart. For an adoption, it calls take,
// which copies what the next start needs, and returns false if this node can never adopt that run. After a failed copy,
// the node meets the others again with its own run.
func (r *Restarts) After(ended error, take func(*AdoptError) bool) bool {
	if errors.Is(ended, ErrBehindFeed) { // each such restart advances the state
		return true
	}
	if Returns(ended, r.Returns) {
		r.Returns++
		return true
	}
	e, ok := errors.AsType[*AdoptError](ended)
	if !ok {
		return false
	}
	if r.adoptions == nil {
		r.adoptions = map[[2][32]byte]tries{}
	}
	made := r.adoptions[e.runs()].count
	if made == triesOfAnAdoption {
		return false
	}
	r.adoptions[e.runs()] = tries{count: made + 1}
	return take(e)
}

// CopyFailed records why the function that After has called could not copy a run.
func (r *Restarts) CopyFailed(e *AdoptError, cause error) {
	r.adoptions[e.runs()] = tries{r.adoptions[e.runs()].count, cause}
}

// Final returns the error with which a node exits that does not restart after ended. If only the network has kept it
// from adopting a run, that is a [CopyError], since the node is not in the wrong cluster.
func (r *Restarts) Final(ended error) error {
	e, ok := errors.AsType[*AdoptError](ended)
	if !ok {
		return ended
	}
	switch cause := r.adoptions[e.runs()].failed; {
	case cause == nil:
		return ended
	case MayPass(cause):
		return &CopyError{Node: e.Node, Err: cause}
	default:
		return fmt.Errorf("%w\nThis node cannot copy the start of that run: %v", ended, cause)
	}
}

func (e *AdoptError) runs() [2][32]byte {
	return [2][32]byte{e.Own.Fingerprint(), e.Other.Fingerprint()}
}

// MayPass reports whether a copy has failed because of the network, or because the other node was starting or ending.
func MayPass(err error) bool {
	kind := wire.KindOf(err)
	return kind == wire.Unreachable || kind == wire.Timeout || kind == wire.Rejected
}

// CopyError reports that a node could not copy the start of the run that it has to join. Another try may succeed.
type CopyError struct {
	Node string // that has the run
	Err  error
}

func (e *CopyError) Error() string {
	const text = "cannot copy the start of the run from %s: %v (check the network, and start this node again)"
	return fmt.Sprintf(text, e.Node, e.Err)
}

// Unwrap returns the cause.
func (e *CopyError) Unwrap() error { return e.Err }
