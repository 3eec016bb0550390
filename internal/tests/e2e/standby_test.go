//go:build unix

package e2e

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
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

// A step has one microbatch, so a second node only adds the all-reduce of a state that is just large.
func TestANodeOnStandbyCopiesALargeStateAndTakesOver(t *testing.T) {
	needPlainProgram(t)
	f := newFleet(t, job{name: "large", yaml: `data: {synthetic: {samples: 64, test_samples: 4, features: 4, classes: 4}}
model: [dense: 4100, dense: 4100, dense: {units: 4, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 2, microbatch: 2}
epochs: 1000
checkpoint: {every_steps: 0}
`})
	nodes := f.launch(2, rig.Node{Standby: true})
	var trainer, standby *process
	var copied report.Event
	f.until("a copy on standby", func() bool {
		for i, p := range nodes {
			if e, ok := p.Output().Event(string(report.EventStandbySync)); ok {
				trainer, standby, copied = nodes[1-i], p, e
			}
		}
		return standby != nil
	})
	trainer.kill()
	standby.await("a step after the copy", func(o rig.Output) bool {
		return o.Progress.World == 1 && o.Progress.Step > copied.Step
	})
}
