// Package cluster is the low-level node discovery and failure detection; most users need only its Config, through package
// train. It wraps memberlist, a gossip protocol (SWIM with Lifeguard):
//
//	 seeds, lost nodes ─► search ─┐                         ┌─► emit(Event)
//	                              ▼                         │  one goroutine
//	Update(fact) ─► newest ───► memberlist ─► callbacks ─► mailbox
//	                fact        (gossip.go)   (its lock)   newest event per node
//
// Nodes may temporarily disagree about who is alive, and may be wrong. This package makes no membership decisions: package
// cluster/view pings a node that appears to have failed before it continues without that node.
//
// What callers may rely on:
//
//   - A node is one process, named by ID and incarnation. A process that was killed and restarted is a new node at
//     once; the old one fails a few seconds later.
//   - The events of one node come in order: Up, any number of Updates, then Left or Failed. After Failed it may come Up
//     again, if the suspicion was wrong or the network has healed. Left is final.
//   - While emit is busy, only the newest event of each node is kept. Memory is bounded by the number of nodes.
//   - Facts spread also where only TCP passes, within a few ProbeIntervals.
//   - Discovery never stops. Seeds are resolved and tried again, and so are the last addresses of failed nodes,
//     so that both sides of a network partition reconnect.
//
// Architecture invariant: only the files gossip*.go import memberlist.
//
// # Usage
//
// For training, set train.Config.Gossip on each machine. Any address other than loopback needs a secret:
//
//	cfg.Gossip = cluster.Config{Name: "b", Bind: ":7946", Join: []string{"10.0.0.1:7946"}, Secret: secret}
//
// The documentation of package train shows a whole cluster. [Start] runs gossip alone.
package cluster
