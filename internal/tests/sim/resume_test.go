package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

// A run has finished and restored the weights of its best epoch. Its nodes restart with more epochs, together with a node that has no
// checkpoint, and one of them is killed. They must finish with the state of a run that had all epochs from the start.
func TestAFinishedRunResumesWithMoreEpochs(t *testing.T) {
	ending := func(epochs int) *Workload {
		return sharedWorkload(stops, func(j *job.Job) {
			j.Numerics, j.Epochs, j.EarlyStopping.Patience = numerics.Newest, epochs, 100
		})(t)
	}
	short, long := ending(9), ending(25)
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		ended := mustStop(t, quietOptions(seed, short, 2), func(c *Cluster) { c.startNodes() })
		before := ended.processes[0].state()
		if before.Stopping.BestEpoch == len(before.History) {
			t.Fatal("the best epoch is the last one: nothing was restored")
		}
		o := quietOptions(seed, long, 3)
		mustRun(t, o, func(c *Cluster) {
			for id, d := range ended.disks {
				d.durable = 0 // of the shorter run
				c.disks[id] = d
			}
			c.startNodes()
			if p := c.process("node-1"); len(p.state().History) != short.Task.Job.Epochs {
				c.failf("the run resumes after epoch %d", len(p.state().History))
			}
			c.run(time.Duration(seed) * 300 * time.Millisecond)
			c.process("node-2").kill(killed)
			c.start("node-2", 0)
		})
	})
}
