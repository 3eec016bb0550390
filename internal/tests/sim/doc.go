// Package sim is the deterministic simulator that tests the cluster protocols; most users don't need it. It runs whole
// clusters in one goroutine and in virtual time. A seed determines everything that happens, so every failure is reproducible.
//
// Each node runs the production code: a [replica.Host] with its view machine, training loop and state transfer, an engine that
// computes real gradients, an [allreduce.Group] for each view, and a checkpoint store. Only its environment is simulated:
//
//	network    latency, loss, duplicates, resets, slow links, partitions   calls.go, streams.go
//	addresses  firewalls and NAT, addresses that change                    reachability.go
//	gossip     a model of memberlist: delayed, relayed, sometimes wrong    gossip.go
//	disks      full, failing, corrupt, torn writes after a power loss      disk.go
//	processes  killed, frozen, slow, leaving, joining; clock jumps         process.go, faults.go
//	data       slow or missing shards, full caches, reads that fail        shards.go
//	outsiders  joining nodes on slow links, a second run at old addresses   outsiders.go
//	relatives  nodes with other numerics, parts, nights or initial states  adoption.go
//	operators  a stop of the whole run, during which a disk may hang       stop.go
//	memory     a bit flip in a state, a gradient or a sum                  bitflip.go
//
// A schedule (cluster.go) has two phases. In the safety phase, faults are injected and the invariants of checks.go must
// hold. In the liveness phase, all faults are repaired, and the nodes must form one view and finish within a time limit, with a
// state that is bit-identical to that of a single node without faults (testdata/golden.txt).
//
// [Draw] returns the schedule of a seed. A failing schedule prints its last events and the command that reproduces it:
//
//	go test ./internal/tests/sim -count=1 -v -run '^TestSeeds$' -seed 4711
//
// To learn the protocol, read the annotated transcripts in testdata/scenarios.
// Directed schedules (see directed_test.go) each create one situation that random schedules rarely reach.
// Mutation tests (mutants.md) verify that the simulator detects real bugs.
package sim
