package e2e

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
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

var limitedRuns = flag.Int("limited-runs", 1, "number of runs of two nodes whose memory is limited to the estimate")

func twoCgroups(t *testing.T) (groups [2]*rig.Cgroup) {
	for k := range groups {
		g, err := rig.NewCgroup()
		if err != nil {
			t.Skip("needs cgroups: ", err)
		}
		groups[k] = g
		cleanUp(t, g.Close)
	}
	return groups
}

// Frames are packed between machines. With one microbatch for each node a gradient is complete at once, and with two the sum is in use.
func TestNoNodeIsKilledWithinTheEstimate(t *testing.T) {
	needPlainProgram(t)
	for i := range *limitedRuns {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			machines := newNetwork(t, 2)
			groups := twoCgroups(t)
			o := office{newFleet(t, job{name: "large", yaml: fmt.Sprintf(`data: {synthetic: {samples: 16, test_samples: 8, features: 64, classes: 4}}
model: [{dense: {units: 4200, activation: relu}}, {dense: {units: 4200, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.0001}
batch: {global: 8, microbatch: %d}
epochs: 1
`, 2+2*(i%2))}), machines}
			m := regexp.MustCompile(`([0-9.]+) (MB) on each of two nodes`).FindStringSubmatch(dlnode(t, "job", "show", "--summary", o.job.file))
			for _, g := range groups {
				check(t, g.LimitMemory(int64(bytesOf(t, m[1], m[2]))+60_000)) // it is rounded to 0.1 MB, and a limit to pages
			}
			a, b := o.node(0, "a", groups[0].Exec(), "run", "--listen", "--min-nodes=2", o.job.file), o.node(1, "b", groups[1].Exec(), "join", o.IP(0))
			if a.outcome() != b.outcome() {
				t.Error("the nodes have different results")
			}
			t.Logf("limit %s MB, used %d and %d MB", m[1], a.PeakRSS()/1e6, b.PeakRSS()/1e6)
		})
	}
}

// One node would need 732 MB for this batch, and each of two needs 425 MB.
func TestABatchThatFitsOnlyOnTwoNodesTrainsUnderTheirLimits(t *testing.T) {
	needPlainProgram(t)
	groups := twoCgroups(t)
	f := newRun(t, job{name: "wide", yaml: `
data: {synthetic: {samples: 96, test_samples: 4, features: 4096, shape: [64, 64, 1], classes: 4}}
model:
  - conv2d: {filters: 128, kernel_size: 1}
  - batch_normalization: {synchronized: true}
  - global_max_pooling2d
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 96, microbatch: 8}
epochs: 2
`})
	for _, g := range groups {
		check(t, g.LimitMemory(480e6))
	}
	for _, p := range f.launchEach(rig.Node{Through: groups[0].Exec()}, rig.Node{Through: groups[1].Exec()}) {
		p.finish()
		if !strings.Contains(p.log(), "so it cannot train alone") {
			t.Errorf("%s does not say that it lacks the memory for the batch:\n%s", p.ID, p.log())
		}
		t.Logf("%s has used %d MB", p.ID, p.PeakRSS()/1e6)
	}
}
