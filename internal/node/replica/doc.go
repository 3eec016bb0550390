// Package replica is one node of a cluster as a pure state machine: which nodes train together, the training step,
// joining, failures and faults. It uses no goroutine, clock, file or socket. Package step has the numerics, package
// internal/net/view the membership protocol.
//
//	World ──── events ────► Host ───► Node ◄───► view.Machine
//	  ▲                     │  ▲        │
//	  └─────── calls ───────┘  └────────┘ effects
//
// [Node] decides. It holds the state. Its methods are events, and [Node.Take] returns the effects that follow: [OpenGroup],
// [Compute], [Reduce], [Save], [Exit] and others.
//
// [Host] performs the effects by calling the World, and gives the answers to the Node as events.
//
// [World] is the machine and the network. Package agent implements it for real nodes, package sim for simulated ones, so the
// simulator tests the code that runs in production.
//
// # A view
//
// A view is a list of nodes that train together; its number is the generation. A node is in one view at a time:
//
//	install        opens the group; a node that is behind copies the state first
//	begin          starts an attempt of the next step: Compute, then Reduce
//	Reduced        judges the headers of all ranks: commit, retry, expel a faulty rank, or end the run
//	commit         changes the state to the next version; then begin again
//	beginClosing   if the view must change: a closing all-reduce, so that all members have committed the same step
//	settle         ends the view when its group is closed and nothing is being computed
//
// Only after settle may the view machine agree on another view. So no goroutine of an old view can touch the state in a new
// one. After a failure the group closes without a closing all-reduce. The interrupted attempt has changed nothing, and the next
// view repeats it.
//
// # Where to look
//
//	What happens in a training step?          generation.go, from begin to commit
//	How do microbatches share statistics?     exchange.go
//	What if no node can hold a whole batch?   room.go
//	What happens when a node dies?            GroupDown and settle in generation.go, then internal/net/view
//	What happens when a node hangs?           health.go
//	How does a node join?                     learner.go and transfer.go; donor.go and partial.go on the other side
//	When is a joining node left out?          entrance.go; link.go measures its link
//	What about a node of another run?         foreign.go, with package adoption
//	When does a node restart?                 restarts.go
//	Which nodes train, and how fast?          measure.go, with package speedup; idle_device.go
//	What does a node on standby do?           standby.go; standby_donor.go on the other side
//	How is a corrupt state or gradient found? proof.go, with step.Judge
//	What happens to a faulty node?            expel.go, which also has the rollback
//	When is a checkpoint written?             cadence.go and snapshots.go; load.go reads it at the start
//	How does a reader get each epoch's state? epoch_offer.go
//	What is saved before an exit?             exit.go
//	What happens on Ctrl-C?                   leave.go and handover.go; stop.go if all nodes stop
//	May this machine be turned off?           holdings.go
//	Who reads which shard, and waits for it?  shards.go
//	How do the batches of a feed arrive?      feed.go
//	What does a node wait for?                waiting.go
//	What happens after the end of the run?    end.go
//	What is reported about a new view?        viewchange.go
//	What do other nodes ask this one?         requests.go
//
// A state has two levels of trust. It is compared if the headers of all ranks had equal checksums of the whole state. It is sound if, in
// addition, spot checks have confirmed the gradients since the last sound state. Only sound states are written to disk, served to learners,
// and used for a rollback.
package replica
