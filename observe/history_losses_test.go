package observe

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// The run is so long that a point has several steps, and that epochs end within points. Their last batch is smaller.
func TestRunningMeansGiveTheLossesOfTheSteps(t *testing.T) {
	const steps, perEpoch = 3 * maxPoints, 7
	for _, weighting := range []legend.Weighting{legend.OfSamples, legend.OfBatches} {
		h, random := &History{mean: weighting, merged: &merged{}}, rand.New(rand.NewPCG(1, 2))
		losses, weights := make([]float64, steps+1), make([]float64, steps+1)
		var sum, weight float64
		for step := uint64(1); step <= steps; step++ {
			samples := uint64(32)
			if step%perEpoch == 0 {
				samples = 5
			}
			losses[step], weights[step] = random.Float64(), 1
			if weighting == legend.OfSamples {
				weights[step] = float64(samples)
			}
			sum, weight = sum+losses[step]*weights[step], weight+weights[step]
			mean := train.Number(sum / weight)
			h.steps.add(&journal.Record{Step: step, Samples: samples, Loss: &mean}, 0)
			if step%perEpoch == 0 {
				values := []train.Value{{Name: "loss", Value: mean}}
				h.epochs.add(&journal.Record{Epoch: int(step / perEpoch), Step: step, Samples: 32*(perEpoch-1) + 5, Values: values}, 1)
				sum, weight = 0, 0
			}
		}
		first := uint64(1)
		for i, got := range h.stepLosses() {
			sum, weight = 0, 0
			for ; first <= h.steps.points[i].last; first++ {
				sum, weight = sum+losses[first]*weights[first], weight+weights[first]
			}
			if !(math.Abs(got-sum/weight) < 1e-9) {
				t.Fatalf("by %s, the point before step %d has the loss %v, want %v", weighting, first, got, sum/weight)
			}
		}
	}
}
