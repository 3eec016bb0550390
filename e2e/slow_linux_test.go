package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/proc"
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
	j := slowed(200)
	want, ideal := eachAlone(t, j)
	bySpeed, within := runSlowed(t, j, want, nil)
	even, never := runSlowed(t, j, want, []string{"DLNODE_EVEN=1"})
	t.Logf("the slow node gets less work from step %d on; a step takes %.1f ms, with equal work %.1f ms, ideally %.1f ms: %.2f times the ideal, %.2f times as fast as with equal work; model %.16s",
		within, 1e3*bySpeed, 1e3*even, 1e3*ideal, bySpeed/ideal, even/bySpeed, want.model)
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
func eachAlone(t *testing.T, j job) (want outcome, ideal float64) {
	t.Helper()
	f, q := newFleet(t, j), newQuotas(t, slowShares)
	for i := range slowShares {
		f.start(fmt.Sprintf("alone-%d", i+1), options{through: q.through(i), alone: true, more: []string{"--label", fmt.Sprintf("%s-%d", f.label, i+1)}})
	}
	for _, p := range f.procs[:2] {
		r := p.finish()
		want = outcome{r.ModelSHA256, r.StateSHA256, r.Step, r.Transition}
	}
	f.procs[2].kill()
	<-f.procs[2].Done()
	speed := 0.0
	for _, i := range f.journals() {
		times := stepTimes(i, 5)
		t.Logf("%s: %s", i.Node, proc.Summary(times))
		speed += 1 / mean(times)
	}
	return want, 1 / speed
}

// runSlowed trains on three nodes, one of which is slow. It returns the mean time of a step in seconds, and the first step in
// which the slow node has less than half the microbatches of each other.
func runSlowed(t *testing.T, j job, want outcome, env []string) (stepTime float64, less uint64) {
	t.Helper()
	f, q := newFleet(t, j), newQuotas(t, slowShares)
	for i := range slowShares {
		f.start(fmt.Sprintf("node-%d", i+1), options{expect: len(slowShares), through: q.through(i), env: env})
	}
	f.finish(want)
	all := f.audit(want)
	counts := map[uint64][]int{} // microbatches by step and node
	for _, i := range all {
		i.Steps(func(r journal.Record) {
			if r.Kind == string(step.Update) {
				counts[r.Step] = append(counts[r.Step], r.Hi-r.Lo)
			}
		})
	}
	for s := uint64(1); s <= want.step && less == 0; s++ {
		if n := counts[s]; len(n) == len(slowShares) && 2*n[2] < min(n[0], n[1]) {
			less = s
		}
	}
	times := stepTimes(all[0], slowWarmup)
	t.Logf("microbatches of the last step: %v; steps: %s", counts[want.step], proc.Summary(times))
	return mean(times), less
}

// stepTimes returns the times between updates in a process, after a step.
func stepTimes(i proc.Incarnation, after uint64) (times []time.Duration) {
	var at time.Time
	i.Steps(func(r journal.Record) {
		if r.Kind == string(step.Update) && r.Step > after {
			times = append(times, r.Time.Sub(at))
		}
		at = r.Time
	})
	return times
}

// mean returns the mean in seconds.
func mean(times []time.Duration) float64 {
	var sum time.Duration
	for _, d := range times {
		sum += d
	}
	return sum.Seconds() / float64(len(times))
}

// quotas are control groups, each with a share of a CPU.
type quotas []string

// newQuotas creates the groups, which needs root. Their weight is the largest, so that a node gets its share on a busy machine.
func newQuotas(t *testing.T, shares []float64) (q quotas) {
	t.Helper()
	root := proc.CgroupRoot
	weight, most := "cpu.weight", "10000"
	if !proc.CgroupV2() {
		root, weight, most = filepath.Join(root, "cpu"), "cpu.shares", "100000"
	}
	t.Cleanup(func() {
		for _, dir := range q {
			if err := os.Remove(dir); err != nil {
				t.Error(err)
			}
		}
	})
	for _, share := range shares {
		dir, err := os.MkdirTemp(root, "dlnode-e2e-")
		if err != nil {
			t.Skipf("no control groups: %v", err)
		}
		q = append(q, dir)
		err = errors.Join(proc.LimitCPU(dir, share, quotaPeriod), proc.WriteFile(dir, weight, most))
		if err != nil {
			t.Skipf("no quotas of CPU time: %v", err)
		}
	}
	return q
}

// through returns the command that starts the program in the i-th group.
func (q quotas) through(i int) []string {
	return slices.Concat([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, q[i]}, []string{program})
}
