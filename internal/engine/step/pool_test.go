package step

import (
	"encoding/hex"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// backwards is a ParallelFor that starts all calls at the same time, the last one first.
func backwards(n int, do func(i int)) {
	var all sync.WaitGroup
	for i := n - 1; i >= 0; i-- {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

func TestParallelLoopsDoNotChangeABit(t *testing.T) {
	task := layerTask(t, []job.Section{nn.NewFlatten(), nn.NewDense(300, "relu"), nn.NewDense(300, "relu"), nn.NewDense(3, "softmax")})
	if n := task.Model.NumParams(); n < 2*pieceLen {
		t.Fatalf("%d parameters are too few for several pieces", n)
	}
	states := map[string]string{}
	watched := map[string]uint64{}
	for name, parallel := range map[string]ParallelFor{"sequential": Sequential, "backwards": backwards} {
		f := solo(t, task, 3)
		f.parallel = parallel
		fit := must(f.fit(t.Context(), nil))(t)
		states[name], watched[name] = hex.EncodeToString(fit.State[:]), WatchSum(f.state, parallel)
	}
	if states["sequential"] != states["backwards"] || watched["sequential"] != watched["backwards"] {
		t.Errorf("states %v, checksums %x", states, watched)
	}
}
