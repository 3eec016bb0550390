package cluster

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/bench/cores"
	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/job"
)

// Gains are the speedups that machines have from their cores, over one thread.
type Gains struct{ One, Cluster float64 }

// A side is a job as one side of a comparison trains it.
type side struct {
	job         jobFile
	checkpoints string // the directory with the first batches of its feed; "" without a feed
}

// measureGain sets the gain of a model's machines, unless it has one, and returns a sentence about it. Each machine has
// its share of the job's step.
func (m *model) measureGain(ctx context.Context, s side, rounds int) (string, error) {
	if !m.scaled() {
		return "is one thread", nil
	}
	if m.gain != 0 {
		return fmt.Sprintf("is taken to be %.2f times as fast as one thread", m.gain), nil
	}
	j, err := s.job.parse()
	if err != nil {
		return "", err
	}
	c := cores.Config{Cores: []int{m.cores}, Machines: m.machines, Checkpoints: s.checkpoints}
	c.Rounds, c.Duration = rounds, cores.UsualDuration
	if keepShare(j, m.machines) { // that spares the work of the other machines
		c.Machines = 1
	}
	harness.Progress("measuring the gain from the cores")
	r, err := cores.Measure(ctx, j, c)
	if err != nil {
		return "", fmt.Errorf("measuring the speedup from %d cores: %w", m.cores, err)
	}
	m.gain = max(1, r.Estimate(m.cores))
	harness.Progress("the gain is %.2f", m.gain)
	const text = "is %.2f times as fast as one thread, which takes %s: two threads gain %.2f, and the bound is %.2f"
	return fmt.Sprintf(text, m.gain, short(r.OneThread), r.Measured(), r.Row(m.cores).Bound()), nil
}

// keepShare reduces a job's update to the largest share of one among some machines, and reports whether its fields can
// say that.
func keepShare(j *job.Job, machines int) bool {
	b := &j.Batch
	switch {
	case b.Pooled > 0:
		b.Pooled = (b.Pooled + machines - 1) / machines
		if j.Sync != nil {
			j.Sync.VirtualWorkers = b.Pooled
		}
	case j.Sync == nil && j.Program == nil && j.Feed == nil:
		b.Global = min(b.Global, (b.Microbatches()+machines-1)/machines*b.Microbatch)
	default:
		return false
	}
	return true
}
