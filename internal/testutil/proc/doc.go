// Package proc starts real dlnode processes for the tests of e2e and chaos, and reads their journals.
//
// A node has a name and a directory; each process that runs as this node is one incarnation. [Process] is a process that
// was started here, with what it has printed so far. [Incarnation] is what one process wrote into the node's journal.
// [Check] finds what no run may show, whatever faults it had.
package proc
