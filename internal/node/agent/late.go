package agent

import (
	"slices"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// ErrTooLate ends a node that has joined by invitation, and would otherwise wait forever for nodes that will not return.
var ErrTooLate = replica.ErrTooLate

// endIfTooLate follows the exit of another node. It ends this one if that was the last node of the finished run, and this one has no step
// of it. It runs on goroutines of gossip. The fact of the last node may be outdated, so any node can show that the run is finished.
func (a *agent) endIfTooLate(gone view.Fact) {
	j, s := a.cfg.Joined, a.server.status.Load()
	if j == nil || gone.Trajectory != j.Run || s != nil && s.Progress.Transition > 0 {
		return
	}
	if gone.Finished {
		a.runIsOver.Store(true)
	}
	hasState := func(f view.Fact) bool { return f.Trajectory == j.Run && f.Transition > 0 }
	if a.runIsOver.Load() && !slices.ContainsFunc(a.peers.all(), hasState) {
		a.interrupt(ErrTooLate)
	}
}
