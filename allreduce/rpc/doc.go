// Package rpc is the low-level gRPC transport between nodes; most users don't need it, since package train runs it for them. It
// carries all-reduce frames, control calls, state transfers and data blocks.
//
// A node has one [Server] on one port and one [Client]. There are three kinds of connections, so that a ping never waits
// behind a tensor:
//
//	control   Deliver, Ping, Describe, Status: small protobuf messages, one connection per node
//	blobs     Fetch, Follow, Part: a state, a piece of one, or data, as bytes, one connection per node
//	links     frames, one connection per link of a group, closed with it
//
// A [Group] drives one allreduce.Group, which makes all decisions. A link is a bidirectional stream between two members;
// allreduce.Opens determines which of them opens it.
//
//	 Start, Ready, Head, Close          Done, Down
//	           │                            ▲
//	           ▼                            │
//	reader ──▶ allreduce.Group, under a lock ─┘        each link has a reader and a sender goroutine
//	           │
//	           └──▶ send queue of a link ──▶ stream    small messages are sent directly by the goroutine that
//	                                                   produced them, all others by the link's sender
//
// The arithmetic on a large frame runs outside the lock, on the goroutine that caused it (allreduce.Task), unless the frame arrived before
// its op began. Each sender packs its own frames.
//
// A small all-reduce passes from the socket to the caller without a goroutine switch. Frames are not re-encoded: the codec
// passes raw messages and protobuf. Small frames share a message. The payload of a large frame stays in its vector until gRPC
// has copied it into its buffer for the socket, and Done is called only once gRPC has released all of that memory.
//
// Both ends measure a link once it is established, and report the cost in their headers (allreduce.Model). A large frame is
// compressed (packed) if the link or its encryption is slower than packing. Nodes on the same host use Unix sockets and,
// without TLS, shared memory: a ring buffer for large payloads and a mailbox for small messages, which a waiting group polls
// briefly before it sleeps.
//
// # How a group ends
//
// The first failure ends a group permanently; a new view creates a new group. The allreduce.Group writes a closing note with
// the cause and the node at fault. The note is sent to all peers, which forward it before they close their links, so all
// members report the same cause. A peer that disappears without a note is lost: the kernel resets the connections of a killed
// process, and gRPC ends their streams within milliseconds, even if they are idle. [GroupConfig.Down] receives the note once,
// after all goroutines have exited; the caller then owns the vectors of an unfinished op again. A member that connects later
// also receives the note.
//
// A silent peer may be frozen or busy. [Group.Progress] reports which peers the group is waiting for, and since when. The
// caller may ping them, and end the group by [Group.Close], which never blocks.
//
// # Errors
//
// [Unreachable] is definite and immediate: the connection was refused or reset. It is never the cached result of an earlier
// failure: a failed connection is discarded, so gRPC's backoff does not apply, and a restarted node is reached immediately.
// [Timeout] means that no response arrived. [Rejected] means that the node responded with an error. [Refused] means that
// authentication failed.
package rpc

//go:generate ../../scripts/generate.sh
