// Package wire defines the messages that nodes exchange, the errors of their calls and the progress of their links. It has no
// network code, so the pure state machines and the simulator can use these types without linking gRPC. Package allreduce/rpc
// transports them.
package wire

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
)

// Envelope is one message of the membership protocol.
type Envelope struct {
	Trajectory [32]byte
	View       allreduce.Fence // the view that the message refers to; zero before the first view
	From       string          // name of the sender
	Payload    []byte
}

// FollowRequest is a learner's request to a donor, for a piece of a state or of a log entry.
type FollowRequest struct {
	Trajectory [32]byte
	From       string // name of the learner
	At         uint64 // state version that the learner has reached; it needs no older log entries
	Begin      bool   // requests the header of a state; the response has its version
	State      bool   // requests part of the state rather than of a log entry
	Transition uint64
	Lo, Hi     uint64 // elements [Lo, Hi) of the concatenated vectors; empty for the header
	Packed     bool   // requests elements packed by package packing; set by Client.Follow
}

// Piece is the response to a FollowRequest.
type Piece struct {
	Newest     uint64        // state version of the donor
	First      uint64        // oldest version that the donor has a log entry for
	Transition uint64        // as in the request, or version of the state that the copy begins with
	Elements   uint64        // of all vectors of the state or log entry; 0 for an entry without a gradient
	Attempt    uint64        // identifies the piece's attempt, if the entry is not committed yet
	Lo, Hi     uint64        // elements of gradients that the donor has before other nodes
	Packed     bool          // the elements in Bytes are packed, otherwise float32, little-endian
	Took       time.Duration // time spent packing them
	Bytes      []byte        // empty if the donor does not have them (yet)
}
