// Package sim runs whole clusters in one goroutine and virtual time. A seed determines everything that happens, so
// every failure can be repeated.
//
// Each node is the product: a [replica.Host] with its view machine, training loop and state transfer, an engine that
// computes real gradients, an [allreduce.Group] for each view, and a checkpoint store. Simulated is what surrounds it:
//
//	network    latency, loss, duplicates, resets, slow links, one-way and full cuts calls.go, streams.go
//	gossip     a model of memberlist: late, relayed, sometimes wrong                gossip.go
//	disks      full, failing, torn by a loss of power, corrupted                    disk.go
//	processes  killed, frozen, slow, leaving, joining; clocks that jump             process.go, faults.go
//	memory     a bit that flips in a state, a gradient or a sum                     bitflip.go
//
// A schedule (cluster.go) has two phases. While faults happen, nothing wrong may happen: checks.go lists what is
// checked. Then everything is repaired, and all nodes must form one view and finish in time, with the state that a
// single node has without faults (testdata/golden.txt).
//
// [Draw] makes the schedule of a seed. A failed one prints its last events and the command that repeats it:
//
//	go test ./sim -count=1 -v -run '^TestSeeds$' -seed 4711
//
// Directed schedules (directed_test.go explains them) create one situation each that random ones rarely reach. The
// planted bugs of mutants.md show that the simulator finds what it should.
package sim
