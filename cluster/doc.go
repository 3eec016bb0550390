// Package cluster lets nodes find each other by gossip, and detects those that fail.
//
// # Usage
//
// Each node joins through the gossip address of any other node, and announces the address of its own server. Any
// address other than loopback needs a secret:
//
//	cfg := cluster.Config{Name: "b", Bind: ":7946", Join: []string{"10.0.0.1:7946"}, Secret: secret}
//	node, err := cluster.Join(cfg, "10.0.0.2:7947")
//	...
//	defer node.Close()
//	err = node.Await(ctx, 3) // waits for two other nodes
//	...
//	members, changed := node.Members()
//
// The members can form a Ring of package allreduce/rpc. [Start] is the lower level, which reports each event. To train
// a job, set train.Config.Gossip to the Config instead; the documentation of package train shows a whole cluster.
//
// # How it works
//
// The package wraps memberlist, a gossip protocol (SWIM with Lifeguard):
//
//	 seeds, lost nodes ─► search ─┐                         ┌─► emit(Event)
//	                              ▼                         │  one goroutine
//	Update(fact) ─► newest ───► memberlist ─► callbacks ─► mailbox
//	                fact        (gossip.go)   (its lock)   newest event per node
//
// Nodes may temporarily disagree about who is alive, and may be wrong. This package makes no membership decisions: package
// internal/net/view pings a node that appears to have failed before it continues without that node.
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
package cluster
