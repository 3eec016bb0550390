// Package rpc carries the calls between nodes, and the frames of all-reduces, over gRPC. No other package uses gRPC.
//
// A node has one [Server] on one port and one [Client]. There are three kinds of connections, so that a ping never waits
// behind a tensor:
//
//	control   Deliver, Ping, Describe, Status: small protobuf messages, one connection per node
//	blobs     Fetch, Follow, Part: a state, a piece of one, or data, as bytes, one connection per node
//	links     frames, one connection per link of a group, closed with it
//
// A [Group] drives one allreduce.Group, which makes all decisions. A link is a stream for both directions between two
// members; allreduce.Opens says which of them opens it.
//
//	 Start, Ready, Head, Close          Done, Down
//	           │                            ▲
//	           ▼                            │
//	reader ──▶ allreduce.Group, under a lock ─┘        each link has a reader and a sender goroutine
//	           │
//	           └──▶ send queue of a link ──▶ stream    small messages are sent at once by the goroutine that has
//	                                                   caused them, all others by the link's sender
//
// So a small all-reduce passes from the socket to the caller without a change of goroutine. Frames are not encoded
// again: the codec passes raw messages and protobuf. Small frames share a message. The payload of a large frame stays in
// its vector until gRPC has copied it into its buffer for the socket, and Done is called only once gRPC has released all
// of that memory.
//
// Both ends measure a link when it has come up, and report the cost in their headers (allreduce.Model). A large frame is
// packed if the link, or its encryption (see tls.go), is slower than packing. Nodes of one machine use unix sockets
// (unixsocket.go) and, without TLS, shared memory: a ring for large payloads (sharedmemory.go) and a mailbox for small messages
// (mailbox.go), which a group that waits looks at for a short time before it sleeps (poller.go).
//
// # How a group ends
//
// The first cause ends a group for good; a new view makes a new group. The allreduce.Group writes a closing note with
// the cause and the node at fault. It is sent to all peers, which forward it before they close their links, so all
// members know the same. A peer that is gone without a note is lost: the kernel of a killed process resets its
// connections, and gRPC ends their streams within milliseconds, even if nothing is being sent. [GroupConfig.Down] gets
// the note once, after all goroutines have ended; then the vectors of an op in progress belong to the caller again. A
// member that connects later gets the note too.
//
// A silent peer may be frozen or busy. [Group.Progress] says which peers the group is waiting for, and since when. The
// caller may ping them, and end the group by [Group.Close], which never blocks.
//
// # Errors of calls
//
// [Unreachable] is certain and immediate: the connection was refused or reset. It never comes from an earlier failure:
// a failed connection is dropped, so gRPC's back-off does not apply, and a node that has restarted is reached at once.
// [Timeout] means that no answer came. [Rejected] means that the node has answered with a refusal.
package rpc

//go:generate ../../scripts/generate.sh
