// Package bench measures the network for training: the all-reduce of a step by its size and number of ranks, the links
// between machines, and the phases of a job's steps.
//
// A conductor sends requests to workers, one process each, on this machine or on others:
//
//	conductor ── Open, Join, Measure, Close ──► worker ◄── group, socket ring ──► worker
//	          ◄── address, times, CPU ─────────
//
// They use the calls of package rpc, so what suffices for training also suffices for measuring. A worker only performs
// requests; sizes, turns and percentiles are up to the conductor.
//
// The benchmarks use groups of package rpc with the ops of [step.Drill], as in training. Only group.go knows how a group is made.
//
// Bandwidths are defined as in nccl-tests; see [Row].
package bench
