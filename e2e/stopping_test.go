//go:build unix

package e2e

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// All nodes stop early at the same step and restore the best weights, also when they are killed while waiting for a better
// epoch.
func TestEarlyStoppingContinuesAfterARestart(t *testing.T) {
	longtest.Only(t)
	j := stopping(40)
	want := j.oracle(t)
	t.Run("together", func(t *testing.T) {
		longtest.Only(t)
		f := newFleet(t, j)
		f.launch(3, options{})
		f.finish(want)
		f.audit(want)
	})
	t.Run("killed and restarted", func(t *testing.T) { // as TestEarlyStoppingSurvivesRestarts of sim
		longtest.Only(t)
		f := newFleet(t, j)
		f.brake(want)
		f.launch(2, options{})
		f.reach(want.step * 3 / 4)
		f.killAll()
		if at := furthest(f.journals()); at >= want.step {
			t.Fatalf("killed at step %d of %d: too late", at, want.step)
		}
		f.launch(3, options{})
		f.finish(want)
	})
	t.Run("the best weights", func(t *testing.T) { bestWeights(t, j, want) })
}

// stopping is a job with few samples, whose validation loss soon gets worse.
func stopping(epochs int) job {
	return network{
		samples: 1000, features: 256, units: 256, epochs: epochs, global: 60, micro: 6, every: 20,
		more: "optimizer: {adam: {learning_rate: 0.001}}\nearly_stopping: {monitor: val_loss, patience: 8, restore_best: true}\n",
	}.job("stopping")
}

// furthest returns the last step in any journal.
func furthest(all []proc.Incarnation) (step uint64) {
	for _, i := range all {
		i.Steps(func(r journal.Record) { step = max(step, r.Step) })
	}
	return step
}

// bestWeights trains up to the best epoch without early stopping: the weights must be those that were restored.
func bestWeights(t *testing.T, j job, want outcome) {
	f := newFleet(t, j)
	r := f.start("alone", options{threads: 1}).finish()
	best := 0
	for i, e := range r.History {
		if e.Validation[0] < r.History[best].Validation[0] {
			best = i
		}
	}
	if best == len(r.History)-1 || len(r.History) == 40 {
		t.Fatalf("epoch %d of %d is the best: the job doesn't stop early", best+1, len(r.History))
	}
	short := stopping(best + 1)
	short.yaml = strings.Replace(short.yaml, "restore_best: true", "restore_best: false", 1)
	if got := short.oracle(t); got.model != want.model {
		t.Errorf("model %s after the best epoch, %s restored", got.model, want.model)
	}
	t.Logf("stopped after epoch %d at step %d; restored the weights of epoch %d", len(r.History), want.step, best+1)
}
