package sim

import (
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// Cluster.hook receives every effect that a Host passes to its World (facts, frames, attempts, ops, endings, snapshots,
// commits), its adoptions, and the types below. If the hook kills the process, the effect is not performed.
type (
	// sentMessage is a message about to be sent.
	sentMessage struct {
		addr string // of the receiver
		view.Msg
	}
	// receivedMessage is a message about to be handled.
	receivedMessage struct {
		sent time.Duration
		view.Msg
	}
	// ping is a ping about to be sent.
	ping struct{ addr string }
	// description is a request for the description of a run, about to be sent.
	description struct{ addr string }
	// copyStarted marks that a member starts to copy the initial state of its view.
	copyStarted struct {
		donor   *process
		version uint64
	}
	// stateServed is a donor's response to that request.
	stateServed struct{}
	// pieceServed is a piece of a state or log entries that a donor is about to send.
	pieceServed struct {
		state bool
		early bool // it is from an attempt that is not committed yet
	}
	// reducedTotal is the checksum of an all-reduce's totals before the Host receives it. The hook may change it.
	reducedTotal struct{ total uint64 }
)
