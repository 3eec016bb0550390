//go:build unix

package e2e

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// With one microbatch in a step, the second node has no work.
func TestANodeOnStandbyFinishesTheRunOfOneThatIsKilled(t *testing.T) {
	inParallel(t)
	j := network{samples: 400, features: 16, units: 16, epochs: 10, global: 8, micro: 8, every: 50}.job("standby")
	f := newRun(t, j)
	f.brake()
	nodes := f.launch(2, rig.Node{Standby: true})
	var trainer, standby *process
	f.until("a node that trains alone", func() bool {
		for i, p := range nodes {
			if _, chosen := p.Output().Event("standby"); chosen && p.progress().World == 1 {
				trainer, standby = p, nodes[1-i]
			}
		}
		return trainer != nil
	})
	trainer.kill()
	if lost := standby.event("lost"); lost.Node != trainer.ID {
		t.Errorf("%s was killed, and %s reports: %s", trainer.ID, standby.ID, lost.Text)
	}
	standby.awaitWorld(1)
	f.finish()
}
