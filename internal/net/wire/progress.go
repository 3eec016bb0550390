package wire

import (
	"fmt"
	"time"
)

// GroupProgress reports what a group has done, and which peers it is waiting for.
type GroupProgress struct {
	Op        uint64 // of the op last started, 0 before the first
	Computing bool   // no op is in progress, and Done has been called for the last one: the others wait for this member

	FramesIn, FramesOut uint64 // frames of ops received, and passed to gRPC or a mailbox
	BytesIn, BytesOut   uint64 // payloads of these frames

	Peers []LinkProgress // by rank; zero for those without a link
}

// LinkProgress is the progress of one link.
type LinkProgress struct {
	Linked              bool // the schedules need this link
	Up                  bool // the link is established
	Transport           Transport
	FramesIn, FramesOut uint64 // frames of ops

	// WaitingSince is set while the op in progress is waiting for this peer (see allreduce.Group.Awaited): the time
	// when the op was started or the last frame arrived, whichever is later.
	WaitingSince time.Time

	// SendingSince is set while a message is being sent: the time when that began. It is also set while a result is
	// held back until gRPC releases payloads for this peer: the time when the result was complete or the last message
	// was sent, whichever is later. If it does not change, the peer has stopped reading.
	SendingSince time.Time
}

// Transport is the medium that carries the frames of a link.
type Transport uint8

// The transports, fastest first. Unix sockets connect nodes on the same host. Shared memory also requires that both processes
// belong to the same user or to root, and that the link is not encrypted.
const (
	SharedMemory Transport = iota // for large payloads; everything else uses a unix socket
	UnixSocket
	TCP
)

// String returns the transport's name in lower case.
func (t Transport) String() string {
	names := [...]string{SharedMemory: "shared memory", UnixSocket: "unix socket", TCP: "tcp"}
	if int(t) < len(names) {
		return names[t]
	}
	return fmt.Sprintf("transport %d", uint8(t))
}
