package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// A node joins a run whose state is just large, at the first attempt, and neither side needs a second copy of the state.
func TestAJoinOfALargeStateFitsTheEstimate(t *testing.T) {
	longtest.Only(t)
	if longtest.Raced {
		t.Skip("the race detector multiplies the memory")
	}
	const params, program = 4100 * 4110, 80e6
	f := newFleet(t, job{name: "large", yaml: `data: {synthetic: {samples: 64, test_samples: 4, features: 4, classes: 4}}
model: [{dense: {units: 4100, activation: relu}}, {dense: {units: 4100, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 4, microbatch: 2}
epochs: 1000
checkpoint: {every_steps: 0}
`})
	donor := f.start("donor", options{})
	f.reach(1)
	joining := f.start("joining", options{})
	joining.await("three steps together", func(o proc.Output) bool {
		copied, ok := o.Event("copied")
		return ok && o.Progress.Step >= copied.Step+3
	})
	if failed, ok := joining.Output().Event("copy"); ok {
		t.Errorf("an attempt to copy the state failed: %s", failed.Text)
	}
	for _, p := range []*process{donor, joining} {
		if got := (peakResident(t, p.PID()) - program) / params; got > 32 {
			t.Errorf("%s has needed %.1f bytes per parameter", p.ID, got)
		}
	}
	donor.kill()
	joining.kill()
}

// peakResident returns the largest resident set of a running process so far, in bytes.
func peakResident(t *testing.T, pid int) (bytes float64) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(after, &bytes); err != nil {
		t.Fatal(err)
	}
	return 1024 * bytes
}
