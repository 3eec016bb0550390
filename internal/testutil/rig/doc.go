// Package rig runs real processes on one computer as if they were on several, for e2e, chaos and the benchmarks.
//
// A [Command] or a [Node] starts a [Process]. A [Network] gives each node a network namespace and a [Link] with a rate, a
// delay, losses and cuts. A [Cgroup] limits CPU time and memory. Both need root; for a Network, that of a user namespace suffices
// (scripts/as-root.sh). Namespaces and cgroups are entered through command prefixes, which compose:
//
//	argv := slices.Concat(group.Exec(), network.Exec(i), argv)
//
// In the journal.Timeline of a run, [Check] finds what no run may show, whatever faults it had, and [RecoveryFrom] what a fault cost.
//
// Nothing outlives the program for long. On Linux the kernel kills its processes when it dies, and the next program removes the
// namespaces and cgroups that it has left behind.
package rig
