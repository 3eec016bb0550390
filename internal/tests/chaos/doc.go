// Package chaos trains a job on real processes, injects scripted faults, and checks that the model is bit-identical.
//
//	make chaos SEED=7 FAULTS=500 EVERY=3s
//
// A seed determines a [Script]: which faults happen to which node, when, and for how long. The nodes run in network
// namespaces joined by veth links and a bridge. Without root, make chaos creates them in a user namespace.
//
//	Draw(seed) ──► Script ──► Run: processes, network ──► journals ──► check, costs
//	 (pure)                    kill, stop, cut, fill …                  (pure)
//
// The model and the whole state must have the SHA-256 that one process alone computes. Besides, the journals must pass
// rig.Check, no process may end with an error, checkpoints must be intact, and a node may not use more memory and files at
// the end than at the start. The other nodes may not pause for one whose output is not read.
//
// Times come from the journals, as all nodes share the machine's clock: from a fault until another node knows that its view
// is over, and until one completes its next step.
//
// Files: script.go draws the script, run.go prepares a run and play.go injects the faults; fleet.go starts the processes;
// testbed_linux.go sets up the network and the machines with package rig; network.go has the faults of links, machine_linux.go
// those of CPU, memory and disk; check.go and measure.go evaluate the journals, report.go prints.
package chaos
