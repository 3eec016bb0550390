package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

const (
	crashWorkers    = 24 // virtual workers: 8 or 12 per node with 3 or 2 nodes, 3 or up to 4 with 8 or 7 nodes
	crashLocalSteps = 8
)

// crashWorkload has rounds of full length from epoch 17 on, one per epoch.
var crashWorkload = sharedWorkload(quantized, func(j *job.Job) {
	j.Name, j.Epochs, j.Checkpoint.EverySteps = "crash", 25, 0
	j.Data = &dataset.Synthetic{Samples: crashWorkers * crashLocalSteps, TestSamples: 20, Features: 5, Classes: 4, Seed: 6}
	j.Batch = job.Batch{Global: crashWorkers, Microbatch: 1}
	j.Optimizer = adam(0.002)
	j.Sync = &job.Sync{VirtualWorkers: crashWorkers, LocalSteps: crashLocalSteps}
})

var crashMoments = flag.Int("crashes", 2, "crashes of the coordinator, and of another member, in each case of TestCrashCost")

// With local steps, a crash should cost at most two rounds:
//
//   - Lost work: no round that a surviving node has committed is computed again, and at most one round is computed twice.
//   - Delay: the time from the last commit of the old view to the first commit of the new one, minus one round, is at most two
//     rounds. The unit is the measured duration of a round on the surviving nodes.
//
// The delay consists of the interrupted round and failure detection. A power loss closes no connection, so detecting it takes one to
// two seconds, however long a round is. The bound therefore does not hold for rounds of a second or less. To measure:
//
//	DLNODE_LONG_TESTS=1 go test ./internal/tests/sim -count=1 -v -run '^TestCrashCost$' -crashes 20
func TestCrashCost(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	t.Run("at a random moment", func(t *testing.T) {
		var seed uint64
		for _, how := range []killMode{killed, powerLoss} {
			for _, round := range []time.Duration{2 * time.Second, 10 * time.Second} {
				for _, nodes := range []int{3, 8} {
					if delay := maxCrashDelay(t, crash{how: how, round: round}, nodes, &seed); delay > 2 {
						t.Errorf("%s, %d nodes, rounds of %s: the delay is up to %.2f rounds, want at most 2", how, nodes, round, delay)
					}
				}
			}
		}
	})
	// One survivor has committed the round, and the others have not received its whole result. They have to copy the state,
	// and must still get their share of the next round.
	t.Run("between the commits of a round", func(t *testing.T) {
		var seed uint64
		var delay float64
		for _, nodes := range []int{3, 8} {
			delay = max(delay, maxCrashDelay(t, crash{how: killed, round: 2 * time.Second, atCommit: true}, nodes, &seed))
		}
		if delay > 2 {
			t.Errorf("the delay is up to %.2f rounds, want at most 2", delay)
		}
	})
}

// maxCrashDelay crashes the coordinator and other members at moments spread over a round, each with the next seed. It checks
// the lost work, logs the delays, and returns the greatest.
func maxCrashDelay(t *testing.T, k crash, nodes int, seed *uint64) float64 {
	var delays []float64
	for i := range 2 * *crashMoments {
		*seed++
		k.coordinator = i%2 == 0
		k.phase = (float64(i/2) + newRand(*seed, 0xc4a5).Float64()) / float64(*crashMoments)
		mustRun(t, quietOptions(*seed, crashWorkload(t), nodes), func(c *Cluster) {
			delay, repeated := k.measure(c)
			if repeated > 1 {
				t.Errorf("seed %d, %d nodes, %+v: %d rounds are computed again, want at most 1", *seed, nodes, k, repeated)
			}
			delays = append(delays, delay)
		})
	}
	slices.Sort(delays)
	n := len(delays)
	t.Logf("%s, %d nodes, rounds of %s, %d crashes: delay in rounds: median %.2f, max %.2f",
		k.how, nodes, k.round, n, (delays[n/2-1]+delays[n/2])/2, delays[n-1])
	return delays[n-1]
}

// crash describes the failure of one node.
type crash struct {
	how         killMode
	round       time.Duration // compute time of a full round before the crash
	coordinator bool          // the coordinator crashes; otherwise a random other member
	phase       float64       // fraction of the round, including its all-reduce, that has elapsed
	atCommit    bool          // instead, the node crashes as soon as one survivor has committed the round
}

// measure injects the crash. It returns the delay in rounds, and the number of rounds that were computed again.
func (k crash) measure(c *Cluster) (delay float64, repeated int) {
	nodes, task := c.opt.Nodes, c.workload.Task
	c.unitTime = func(p *process) time.Duration {
		steps := time.Duration(step.UpdateSteps(task, p.state().Step))
		d := k.round * time.Duration(nodes) / crashWorkers * steps / crashLocalSteps
		return c.between(d-d/20, d+d/20)
	}
	for i := range nodes { // the all-reduce takes long enough for some crashes to interrupt it
		c.slowLink(fmt.Sprintf("node-%d", i+1), float64(40*step.SumLen(task))/k.round.Seconds())
	}
	c.begin(0)
	v := c.running()[0].view()
	victim := c.process(v.Proposer.ID)
	if !k.coordinator {
		victim = c.neighbor(victim, 1+c.rnd.IntN(nodes-1))
	}
	c.await(time.Hour, "rounds of full length", func() bool { return step.UpdateSteps(task, victim.state().Step) == crashLocalSteps })

	type work struct {
		p       *process
		version uint64
	}
	var (
		commits   []time.Duration // when each round was first committed by a survivor
		inOldView int             // how many of these had all nodes
		newest    = victim.version
		started   = map[work]bool{}
		again     = map[uint64]bool{}
	)
	c.observe(func(p *process, e any) {
		if p == victim {
			return
		}
		switch e := e.(type) {
		case *step.Attempt:
			if e.Kind != step.Update {
				return
			}
			if e.Transition < newest {
				c.failf("%s computes the round after version %d, but version %d is committed", p.name(), e.Transition, newest)
			}
			if started[work{p, e.Transition}] {
				again[e.Transition] = true
			}
			started[work{p, e.Transition}] = true
		case replica.Committed:
			if e.Version <= newest {
				return
			}
			if e.Steps != crashLocalSteps || e.Repeat > 0 {
				c.failf("version %d is not an ordinary round: %d steps, %d retries", e.Version, e.Steps, e.Repeat)
			}
			newest, commits = e.Version, append(commits, c.now)
			if e.World == nodes {
				inOldView++
			}
		}
	})
	c.await(time.Hour, "two rounds", func() bool { return len(commits) == 2 })
	if !k.atCommit {
		c.run(time.Duration(k.phase * float64(commits[1]-commits[0])))
	}
	victim.kill(k.how)
	const later = 3 // rounds over which the speed of the survivors is averaged
	c.await(time.Hour, "rounds of the survivors", func() bool { return len(commits) > inOldView+later })
	c.hook, c.unitTime = nil, nil

	round := (commits[inOldView+later] - commits[inOldView]) / later
	gap := commits[inOldView] - commits[inOldView-1]
	return float64(gap-round) / float64(round), len(again)
}
