package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// slowShares are the nodes' shares of a CPU. In proportion, the 48 microbatches are 20.6, 20.6 and 6.9.
var slowShares = []float64{0.5, 0.5, 0.5 / 3}

const (
	quotaPeriod  = 10 * time.Millisecond // shorter than a step
	slowWarmup   = 30                    // steps before the measured ones
	slowDeadline = 20                    // steps within which the slow node must get less work
)

// slowed is a job with few parameters and much to compute, so that the nodes' speed decides how long a step takes.
func slowed(steps int) job {
	return job{name: "slowed", samples: 4800, micro: 48, yaml: fmt.Sprintf(`name: slowed
data: {synthetic: {samples: 4800, features: 784, classes: 10}}
model:
  - reshape: {target_shape: [28, 28, 1]}
  - conv2d: {filters: 24, kernel_size: 3, activation: relu}
  - max_pooling2d
  - conv2d: {filters: 64, kernel_size: 3, activation: relu}
  - max_pooling2d
  - flatten
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 480, microbatch: 10}
epochs: %d
checkpoint: {every_steps: 100000}
`, steps/10)}
}

// A node with a third of the others' speed gets fewer microbatches within 20 steps, steps get shorter, and the model is the
// same. In an ideal step each node computes as many microbatches a second as it does alone, under its quota and beside the
// others.
func TestASlowNodeGetsLessToDo(t *testing.T) {
	if !*full {
		t.Skip("takes a minute and a half: -full")
	}
	needProgram(t)
	j := slowed(200)
	want, ideal := eachAlone(t, j)
	bySpeed, within := runSlowed(t, j, want, nil)
	even, never := runSlowed(t, j, want, []string{"DLNODE_EVEN=1"})
	t.Logf("the slow node gets less work from step %d on; a step takes %.1f ms, with equal work %.1f ms, ideally %.1f ms: %.2f times the ideal, %.2f times as fast as with equal work; model %.16s",
		within, 1e3*bySpeed, 1e3*even, 1e3*ideal, bySpeed/ideal, even/bySpeed, want.Model)
	if within == 0 || within > slowDeadline {
		t.Errorf("the slow node gets less work from step %d on, want within %d", within, slowDeadline)
	}
	if never != 0 {
		t.Errorf("with equal work, the slow node gets less from step %d on", never)
	}
	if bySpeed > 0.8*even {
		t.Errorf("a step takes %.1f ms with work by speed, %.1f ms with equal work", 1e3*bySpeed, 1e3*even)
	}
	if bySpeed > 1.3*ideal { // 1.15 is the goal on a quiet machine
		t.Errorf("a step takes %.1f ms, ideally %.1f ms", 1e3*bySpeed, 1e3*ideal)
	}
}

// eachAlone trains the job on each node alone, at the same time, until the fast ones have finished. It returns the outcome
// and the ideal time of a step of all nodes, in seconds.
func eachAlone(t *testing.T, j job) (want rig.Outcome, ideal float64) {
	t.Helper()
	nodes, f := slowNodes(t), newFleet(t, j)
	for i, n := range nodes {
		n.Flags = []string{"--label", fmt.Sprint(filepath.Base(f.dir), "-", i+1)}
		f.startApart(fmt.Sprint("alone-", i+1), n)
	}
	for _, p := range f.procs[:2] {
		want = p.outcome()
	}
	f.killAll()
	speed := 0.0
	for _, p := range f.timeline().Processes {
		speed += 1 / meanStep(t, p, 5)
	}
	return want, 1 / speed
}

// runSlowed trains on three nodes, one of which is slow. It returns the mean time of a step in seconds, and the first step in
// which the slow node has less than half the microbatches of each other.
func runSlowed(t *testing.T, j job, want rig.Outcome, env []string) (stepTime float64, less uint64) {
	t.Helper()
	nodes, f := slowNodes(t, env...), newFleet(t, j)
	f.want = want
	f.launchEach(nodes...)
	f.finish()
	timeline := f.audit()
	counts := map[uint64]map[string]int{} // microbatches by step and node
	for _, r := range timeline.Records {
		if !r.IsUpdate() {
			continue
		}
		if counts[r.Step] == nil {
			counts[r.Step] = map[string]int{}
		}
		counts[r.Step][r.Node] = r.Hi - r.Lo
	}
	for s := uint64(1); s <= want.Step && less == 0; s++ {
		if n := counts[s]; len(n) == len(nodes) && 2*n["node-3"] < min(n["node-1"], n["node-2"]) {
			less = s
		}
	}
	t.Logf("microbatches of the last step: %v", counts[want.Step])
	return meanStep(t, timeline.Processes[0], slowWarmup), less
}

// meanStep returns the mean time in seconds of the updates in a process, after a step.
func meanStep(t *testing.T, p *journal.Process, after uint64) float64 {
	var times []time.Duration
	var sum time.Duration
	steps := rig.Steps(p.Records)
	for i, r := range steps {
		if r.IsUpdate() && r.Step > after {
			took := r.Time.Sub(steps[i-1].Time)
			times, sum = append(times, took), sum+took
		}
	}
	t.Logf("steps of %s: %s", p.Node, rig.Summary(times))
	return sum.Seconds() / float64(len(times))
}

// slowNodes returns nodes in cgroups with slowShares, which needs root. Their weight is the largest, so that a node gets its share
// on a busy machine.
func slowNodes(t *testing.T, env ...string) (nodes []rig.Node) {
	t.Helper()
	for _, share := range slowShares {
		g, err := rig.NewCgroup()
		if err != nil {
			t.Skip(err)
		}
		cleanUp(t, g.Close)
		if err := errors.Join(g.LimitCPU(share, quotaPeriod), g.SetNice(-20)); err != nil {
			t.Skip("no quotas of CPU time: ", err)
		}
		nodes = append(nodes, rig.Node{Through: g.Exec(), Env: env})
	}
	return nodes
}
