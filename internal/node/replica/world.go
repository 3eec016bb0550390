package replica

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// World is the machine and the network that a Host runs on.
//
// Every method returns at once. An answer comes through the function that was passed, at most once, always after the
// method has returned, and on the goroutine that owns the Host. Errors of calls to other nodes are *wire.Error.
type World interface {
	// Now returns the time, for time limits.
	Now() time.Time

	// Signs returns the progress of this node's own work.
	Signs() Signs

	// Soon makes the goroutine that owns the Host call do. It may be called by any goroutine.
	Soon(do func())

	// Deliver sends a message. failed is called if the message was lost, or may have been.
	Deliver(addr string, e wire.Envelope, failed func(error))
	// Upload is like Deliver, but done is also called when the message has arrived.
	Upload(addr string, e wire.Envelope, timeout time.Duration, done func(error))
	// Ping asks the process with this incarnation for its Pong.
	Ping(addr string, incarnation uint64, timeout time.Duration, done func(answer []byte, err error))
	// Describe asks a node for its step.Identity.
	Describe(addr string, done func(answer []byte, err error))
	// Follow asks a donor for a piece. silence is the time limit between two packets of the answer. After cancel,
	// done need not be called.
	Follow(addr string, r wire.FollowRequest, silence time.Duration, done func(wire.Piece, error)) (cancel func())

	// Announce publishes a fact about this node by gossip.
	Announce(f view.Fact)

	// OpenGroup opens a group and connects it in the background. addrs has the members' addresses by rank.
	OpenGroup(cfg allreduce.GroupConfig, addrs []string, h GroupHandlers) Link

	// Compute computes this rank's share of an attempt. params is only valid until done. ready, if not nil, is called
	// for each range of the gradient's sum that is complete, by any goroutine, and has been called for all of them
	// before done. cancel makes the computation end early; done is called all the same.
	Compute(a *step.Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(step.Contribution, error)) (cancel func())

	// Save writes a snapshot. The World may read it until done.
	Save(s *checkpoint.Snapshot, done func(checkpoint.Result))

	// Fetch copies the newest checkpoint of the node at addr to the disk, unless addr is "". done receives the version
	// and the step of the newest checkpoint on the disk, also after an error.
	Fetch(addr string, done func(version, step uint64, err error))

	// Committed receives each state change, for journal and status.
	Committed(c Committed)
	// BaseValidated receives the validation results of the initial state: see the effect [BaseValidated].
	BaseValidated(scalars []float64)
	// Report writes an event to log, journal and status.
	Report(e report.Event)
	// Record writes an event to journal and status only.
	Record(e report.Event)
}

// GroupHandlers receives the events of a group.
type GroupHandlers struct {
	// Done reports a complete all-reduce. headers are valid until the next Start; total is allreduce.Reducer.Total.
	Done func(seq uint64, headers [][]byte, total uint64)
	// Down reports, once, that the group has ended with all its goroutines. The vectors of an unfinished all-reduce
	// belong to the caller again.
	Down func(note allreduce.ClosingNote)
}

// Link is this node's end of an open group.
type Link interface {
	Start(op allreduce.Op)
	Ready(lo, hi int)   // for an op that was started Open
	Head(header []byte) // for an op that was started Open
	Close(ending allreduce.Ending, blame, reason string)
	Progress() wire.GroupProgress
}
