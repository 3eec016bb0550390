package replica

import "time"

// A node with the lowest priority gets about 1 % of a CPU that other programs use. It must not mistake that for a failure.
const (
	busySlowdown = 100              // factor by which the time limits of its own work grow
	busyPatience = 10 * time.Second // added to the timeout of its pings on standby
)

// Busy reports whether other programs need this node's CPUs. A busy node goes on standby if another node trains (see package view), and
// copies no state there but the final one.
func (n *Node) Busy(now time.Time, busy bool) {
	n.views.Busy(now, busy)
	n.drain(now)
}

// restsWhileBusy reports whether the node is busy and on standby.
func (n *Node) restsWhileBusy() bool { return n.views.IsBusy() && n.views.OnStandby() }

// dropWorkWhileBusy ends the copy or the rehearsal of such a node.
func (n *Node) dropWorkWhileBusy() {
	if !n.restsWhileBusy() {
		return
	}
	n.cancelRehearsal()
	if n.learner != nil && !n.learner.final() {
		n.stopLearning()
	}
}
