package replica

import "github.com/dlnode/dlnode/internal/engine/catchup"

// Copied returns the fraction of another node's state that has arrived, and whether this node is copying one.
func (n *Node) Copied() (part float64, copying bool) {
	if n.learner == nil || len(n.learner.transfers) == 0 || !n.learner.transfers[0].isState {
		return 0, false
	}
	if t := n.learner.transfers[0]; t.remaining > 0 {
		part = 1 - float64(t.remaining)/float64(catchup.Elements(t.body))
	}
	return part, true
}
