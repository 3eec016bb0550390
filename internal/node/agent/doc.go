// Package agent runs one node of a cluster. A [replica.Host] decides what the node does, but has no sockets, clocks, files or
// goroutines; the agent is the [replica.World] that provides them, and it reports what the node does.
//
//	calls of other nodes (server.go) ─┐
//	gossip events (start.go) ─────────┼─► queue ─► loop ─► Host ─► World (world.go) ─┐
//	results ──────────────────────────┘                                              │
//	   └──────────────── calls, groups, computations, checkpoints ◄──────────────────┘
//
// # Goroutines
//
// The goroutine that called Run owns the Host and all fields of agent and reporter. It executes the functions in the queue one
// after another; other goroutines only append to the queue, and never wait for it. Only server and peerData are used
// by several goroutines. Config.Line has a goroutine of its own, so a parent process that doesn't read can't stop training.
//
// # A call from another node
//
// A handler in server.go runs on a goroutine of the gRPC server. Messages are put into the queue for Host.Receive. Pings and
// status requests are answered from a copy that the loop renews after each event, so a busy node still answers. A learner's
// request waits until the loop calls its reply function. Calls to other nodes are the mirror image: World starts a goroutine
// for the call and puts the answer into the queue.
//
// # Start and end
//
//	get the data from other nodes, if the node has none (frompeers.go)
//	newest valid checkpoint, server, compute threads, Host, gossip (start.go)
//	loop, until the Host exits (agent.go)
//	leave gossip, end calls, group, server, gossip, compute threads, checkpoint writer, reports, journal (stop.go)
//
// The server listens before gossip announces its address. On shutdown the node leaves gossip first, so the others don't have to wait for a
// timeout. Run may then restart it with a new incarnation (adopt.go).
//
// config.go declares the settings and hooks of a node.
// cards.go opens its GPU, and siblings.go runs a node for each further one.
//
// Other files: payloads.go serves what other nodes copy, peerdata.go reads the dataset from other nodes, saver.go writes checkpoints,
// reporter.go writes log and journal, epochs.go calls Config.Epoch, status.go computes the status and the progress, health.go answers health
// checks, waits.go reports waits, scoring.go shares the final scores, and past.go and losses.go backfill the history of a late node.
package agent
