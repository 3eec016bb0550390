package e2e

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A node joins a run whose state is just large, at the first attempt, and neither side needs a second copy of the state.
func TestAJoinOfALargeStateFitsTheEstimate(t *testing.T) {
	needPlainProgram(t)
	const params, baseline = 4100 * 4110, 80e6
	f := newFleet(t, job{name: "large", yaml: `data: {synthetic: {samples: 64, test_samples: 4, features: 4, classes: 4}}
model: [{dense: {units: 4100, activation: relu}}, {dense: {units: 4100, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 4, microbatch: 2}
epochs: 1000
checkpoint: {every_steps: 0}
`})
	donor := f.start("donor", rig.Node{})
	f.reach(1)
	joining := f.start("joining", rig.Node{})
	joining.await("three steps together", func(o rig.Output) bool {
		copied, ok := o.Event("copied")
		return ok && o.Progress.Step >= copied.Step+3
	})
	if failed, ok := joining.Output().Event("copy"); ok {
		t.Errorf("an attempt to copy the state failed: %s", failed.Text)
	}
	for _, p := range []*process{donor, joining} {
		kilobytes, err := p.Counter("status", "VmHWM:", 0)
		check(t, err)
		if got := (1024*kilobytes - baseline) / params; got > 32 {
			t.Errorf("%s has needed %.1f bytes per parameter", p.ID, got)
		}
	}
}
