package rpc

import "github.com/dlnode/dlnode/internal/net/wire"

// These types are defined in an internal package, so that code without a network can use them.

// Envelope is one message of the membership protocol. Its fields are:
//
//	Trajectory [32]byte        // the run fingerprint
//	View       allreduce.Fence // the view that the message refers to; zero before the first view
//	From       string          // name of the sender
//	Payload    []byte
type Envelope = wire.Envelope

// FollowRequest is a learner's request to a donor for a piece of a state or of a log entry. Its fields are:
//
//	Trajectory [32]byte // the run fingerprint
//	From       string   // name of the learner
//	At         uint64   // state version that the learner has reached
//	Begin      bool     // requests the header of a state
//	State      bool     // requests part of the state rather than of a log entry
//	Transition uint64   // state version of the requested state or log entry
//	Lo, Hi     uint64   // elements [Lo, Hi) of the concatenated vectors
//	Packed     bool     // requests compressed elements; set by Client.Follow
type FollowRequest = wire.FollowRequest

// Piece is the response to a [FollowRequest]. Its fields are:
//
//	Newest, First uint64        // the donor's state version, and its oldest log entry
//	Transition    uint64        // state version of this piece
//	Elements      uint64        // total number of elements in the state or log entry
//	Attempt       uint64        // identifies the attempt, if the entry is not committed yet
//	Lo, Hi        uint64        // gradient elements that the donor has before other nodes
//	Packed        bool          // Bytes is compressed by package packing; otherwise little-endian float32
//	Took          time.Duration // time spent compressing
//	Bytes         []byte        // empty if the donor does not have the elements
type Piece = wire.Piece

// Error is the error type of a Client's calls; *Error implements error. Its fields are:
//
//	Op         string // "ping", "fetch", ...
//	Addr       string // host:port that was called
//	Kind       Kind
//	Generation uint64 // ServerConfig.Generation of a peer that rejected the call; otherwise 0
//	Message    string // the cause
type Error = wire.Error

// Kind classifies the failure of a call. It implements fmt.Stringer.
type Kind = wire.Kind

// The kinds of errors, starting at 1.
const (
	Unreachable = wire.Unreachable // the connection was refused or reset
	Timeout     = wire.Timeout     // no response before the deadline
	Rejected    = wire.Rejected    // the peer responded with an error
	Canceled    = wire.Canceled    // the caller canceled the call, or the Client was closed
	Refused     = wire.Refused     // authentication failed
)

// KindOf returns the kind of the Error in err's chain, or 0 if there is none.
func KindOf(err error) Kind { return wire.KindOf(err) }

// GroupProgress reports what a group has done and which peers it is waiting for. Its fields are:
//
//	Op                  uint64         // number of the op last started
//	Computing           bool           // no op is in progress: the other members are waiting for this one
//	FramesIn, FramesOut uint64         // frames received and sent
//	BytesIn, BytesOut   uint64         // their payload bytes
//	Peers               []LinkProgress // by rank
type GroupProgress = wire.GroupProgress

// LinkProgress is the progress of one link. Its fields are:
//
//	Linked, Up          bool      // the link is needed, and it is established
//	Transport           Transport
//	FramesIn, FramesOut uint64
//	WaitingSince        time.Time // set while the current op is waiting for this peer
//	SendingSince        time.Time // set while a send is in progress; if it does not change, the peer has stopped reading
type LinkProgress = wire.LinkProgress

// Transport is the medium that carries the frames of a link. It implements fmt.Stringer.
type Transport = wire.Transport

// The transports, fastest first. Unix sockets connect nodes on the same host. Shared memory also requires that both processes
// belong to the same user or to root, and that the link is not encrypted.
const (
	SharedMemory = wire.SharedMemory
	UnixSocket   = wire.UnixSocket
	TCP          = wire.TCP
)
