// Package rpc connects nodes by gRPC. It carries the all-reduce, and also control calls, state transfers and data.
//
// # Usage
//
// Each node starts a [Server], and announces its address with package cluster. It then trains in a [Ring] of the live
// nodes. If one of them fails, the ring ends, and the others start a new one:
//
//	server := rpc.Serve(rpc.ServerConfig{Listener: listener})
//	node, err := cluster.Join(cluster.Config{Name: name, Join: seeds}, server.Addr())
//	...
//	err = node.Await(ctx, 3) // or else the first node begins alone
//	...
//	for step < steps {
//		members, changed := node.Members()
//		ring := rpc.StartRing(server, rpc.RingConfig{Self: name, Members: members})
//		states, err := ring.AllGather(ctx, encodedState)
//		// Take the state with the highest step, since some members may be a step ahead.
//		for err == nil && step < steps {
//			// Compute the microbatches of ring.Rank(), which package shard names.
//			err = ring.AllReduce(ctx, op) // see package allreduce
//			// Unless err is set, apply op.Out and count the step.
//		}
//		if err == nil {
//			ring.AllGather(ctx, nil) // waits until all members have the last sum; its error does not matter
//		}
//		ring.Close()
//		if err != nil {
//			select {
//			case <-changed:
//			case <-time.After(time.Second):
//			}
//		}
//	}
//
// The seeds are the gossip addresses of other nodes, from their cluster.Node.Addr. The first node needs none. The state
// is all that the next step depends on: the step, the weights, the optimizer's state, and exponents that can change.
//
// The file example_test.go at the root of the module has such a loop in full. Package train adds threads, checkpoints,
// joins during a run, and the detection of nodes that hang.
//
// # Structure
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
// A note is lost if a link is too slow or a member too busy to pass it within [GroupConfig.Linger]. A member that gets
// it from no other peer then blames the sender, whose connection has ended. So the caller should ping a blamed node
// before it treats that node as dead.
//
// A silent peer may be frozen or busy. [Group.Progress] reports which peers the group is waiting for, and since when. The
// caller may ping them, and end the group by [Group.Close], which never blocks.
//
// # Errors
//
// wire.Unreachable is definite and immediate: the connection was refused or reset. It is never the cached result of an earlier
// failure: a failed connection is discarded, so gRPC's backoff does not apply, and a restarted node is reached immediately.
// wire.Timeout means that no response arrived. wire.Rejected means that the node responded with an error. wire.Refused means that
// authentication failed.
package rpc

//go:generate ../../scripts/generate.sh
