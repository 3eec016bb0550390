package replica

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// The nodes of a job with periods each plan a night, from their own checkpoints and from the parts that they find.
// Their nights differ if a part arrives meanwhile, or if a node has missed earlier nights. A node that has not trained
// yet then restarts with the night of another.

// otherNight returns the run in an answer to Describe if that is another night of this node's job, and otherwise nil.
func (h *Host) otherNight(answer []byte) *step.Identity {
	var other step.Identity
	if json.Unmarshal(answer, &other) != nil || !h.task.IsOtherNight(other.Fingerprint(), other.Job) {
		return nil
	}
	return &other
}

// yieldsToNight reports whether this node restarts with the night of another. Of two new nodes, exactly one yields.
func (h *Host) yieldsToNight(s unanswered, other *step.Identity) bool {
	own := h.task.Night()
	// The other node may have begun alone without checkpoints, after the older parts were deleted.
	lacksHistory := other.Night.Revision <= own.Revision && other.Night.Rows < own.Rows &&
		other.Night.First == 0 && own.First > 0
	switch {
	case !s.wasNew:
		return false
	case s.Fact.Finished:
		return other.Night.Compare(own) >= 0
	case s.Fact.Transition > 0 || s.Fact.Entry != 0:
		return !lacksHistory
	}
	order := cmp.Or(other.Night.CompareStarts(own), other.Night.Compare(own))
	return cmp.Or(order, bytes.Compare(s.Fact.Trajectory[:], h.task.Trajectory[:])) > 0
}

// errorForNight returns the error with which a node restarts with another night. A night that is a fork has its parts
// in its initial state.
func errorForNight(e *IncompatibleError, other *step.Identity) error {
	if e.Fork = other.IsForked(); e.Fork {
		return e
	}
	return &OtherPartsError{IncompatibleError: e}
}
