package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func fedWorkload(t *testing.T, f testjobs.Fed) *Workload {
	t.Helper()
	j, data, err := f.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	w, err := workloadOn(j, data, nil)
	if err != nil {
		t.Fatal(err)
	}
	if w.feed, err = f.TensorFeed().Decode(w.Task.FeedLayout()); err != nil {
		t.Fatal(err)
	}
	completeWorkload(t, w, nil)
	return w
}

// completeWorkload gives a workload its feed, if it has one, and sets the state that it must end with.
func completeWorkload(t *testing.T, w *Workload, feed [][]byte) {
	t.Helper()
	if feed != nil {
		var err error
		if w.feed, err = batches.Decode(testjobs.Block(feed, 0, len(feed)), w.Task.FeedLayout()); err != nil {
			t.Fatal(err)
		}
	}
	solo, err := step.NewRecomputer(w.Task, nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer solo.Close()
	var first uint64 // batch of the running state change
	step.SetFeed(solo, func(number uint64) (*batches.Batch, error) {
		w.firstOfChange = append(w.firstOfChange, first)
		return w.feed.Batch(number), nil
	})
	for ; !solo.Done(); solo.Commit() {
		first = uint64(len(w.firstOfChange))
		if _, err := solo.Compute(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	w.Want = solo.Digest()
}

// fedWorkloads returns a workload for each way to use a feed.
func fedWorkloads(t *testing.T) []*Workload {
	t.Helper()
	return []*Workload{
		fedWorkload(t, testjobs.Fed{Training: true, Validation: true, Epochs: 10, Seed: 1}),
		fedWorkload(t, testjobs.Fed{Training: true, Synchronized: true, Epochs: 8, Seed: 2}),
		fedWorkload(t, testjobs.Fed{Validation: true, Epochs: 14, Seed: 3}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Epochs: 8}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Coupled: true, Epochs: 8}),
	}
}

// pooledWorkloads returns workloads whose updates pool the batches of a feed: programs with one and with two stages,
// one with quantized gradients, and layers without and with rounds.
func pooledWorkloads(t *testing.T) []*Workload {
	t.Helper()
	return []*Workload{
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 3, Epochs: 12}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 2, Coupled: true, Epochs: 10}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 4, Epochs: 14, More: "sync: {local_steps: 1, bits: 6}"}),
		fedWorkload(t, testjobs.Fed{Training: true, Validation: true, Pooled: 3, Epochs: 12, Seed: 5}),
		fedWorkload(t, testjobs.Fed{Training: true, Pooled: 2, LocalSteps: 2, Epochs: 16, Seed: 6}),
	}
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestFeedsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	surviveRandomFaults(t, fedWorkloads(t))
}

// The flags are as above.
func TestPooledFeedsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	surviveRandomFaults(t, pooledWorkloads(t))
}

func surviveRandomFaults(t *testing.T, loads []*Workload) {
	start := time.Now()
	if *seed >= 0 {
		runOne(t, Draw(uint64(*seed), loads))
		return
	}
	results := runAll(loads, *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

// The writer begins an epoch only once the reader has the state of the one before.
func TestAFeedGivesTheSameBitsOnAnyNodesWithAReader(t *testing.T) {
	t.Parallel()
	for _, w := range append(fedWorkloads(t), pooledWorkloads(t)...) {
		for _, nodes := range longtest.Or([]int{3}, []int{1, 2, 3, 5, 11}) {
			o := quietOptions(uint64(nodes), w, nodes)
			o.EpochReader = 50 * time.Millisecond
			mustRun(t, o, (*Cluster).startNodes)
		}
	}
}

func TestTheNodesTogetherReceiveAFeedAboutOnce(t *testing.T) {
	t.Parallel()
	w := tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 4, Epochs: 14})
	var all int64
	for number := range w.feed.End {
		b := w.feed.Batch(number)
		for _, p := range b.Parts(0, b.Samples) {
			all += p.Bytes()
		}
	}
	var cluster *Cluster
	mustRun(t, quietOptions(1, w, 4), func(c *Cluster) {
		cluster = c
		c.startNodes()
	})
	if sent := cluster.writer.sentBytes; sent < all || sent > 3*all/2 { // spot checks need some batches twice
		t.Errorf("four nodes have received %d bytes of a feed of %d", sent, all)
	}
}

func TestANodeOnStandbyTakesOverAlthoughItsBatchesAreDeleted(t *testing.T) {
	t.Parallel()
	w := tensorWorkload(t, testjobs.Traced{Fed: true, Epochs: 60})
	r := mustRun(t, standbyOptions(1, w, 2), func(c *Cluster) {
		member := c.beginAlone()
		standby := c.standbys()[0]
		c.awaitCopy(standby)
		c.await(time.Minute, "the deletion of its next batch", func() bool {
			return standby.state().Feed.Batches < c.writer.deleted
		})
		member.kill(killed)
	})
	if count(r.Trace, "copied the writer's checkpoint") != 1 {
		t.Error("the node has not restarted once from the writer's checkpoint")
	}
}

// Two nodes cannot tell which of them is faulty, so neither may trust the checkpoints of the member.
func TestARollbackToDeletedBatchesEndsTheRun(t *testing.T) {
	t.Parallel()
	w := tensorWorkload(t, testjobs.Traced{Fed: true, Epochs: 200})
	const want = "cannot recompute the steps of a node that may be faulty"
	var nodes []*process
	c := mustStop(t, standbyOptions(1, w, 2), func(c *Cluster) {
		c.checks.expectedError = want
		c.beginAlone()
		standby := c.standbys()[0]
		c.awaitCopy(standby)
		nodes = c.running()
		c.checks.flipped = &bitFlip{node: standby, what: "all gradients", gradient: true, element: 3, bit: 20}
	})
	for _, p := range nodes {
		if p.exit.Err == nil || !strings.Contains(p.exit.Err.Error(), want) {
			t.Errorf("%s has ended with the error %v\n%s", p.name(), p.exit.Err, tail(c.trace.lines, *traceLines))
		}
	}
	if count(c.trace.lines, "copied the writer's checkpoint") > 0 {
		t.Error("a node has copied the checkpoint of the suspect")
	}
}

func TestNodesSaveAndSayWhatTheyWaitForWhileTheWriterIsGone(t *testing.T) {
	t.Parallel()
	w := fedWorkload(t, testjobs.Fed{Training: true, Epochs: 10, Seed: 4})
	mustRun(t, quietOptions(1, w, 3), func(c *Cluster) {
		c.begin(3)
		c.stallFeedFor(10 * time.Minute)
		generation := c.running()[0].generation
		c.until(5*time.Minute, func() bool { return false })
		for _, p := range c.running() {
			stored, err := p.storedState()
			if err != nil || stored.Transition != p.state().Transition {
				t.Errorf("%s has not saved version %d while it waits: %v", p.name(), p.state().Transition, err)
			}
			if waiting := p.host.Node().Waiting(p.Now()); !strings.Contains(waiting, "writes the feed") {
				t.Errorf("%s says that it waits for %q", p.name(), waiting)
			}
			if p.generation != generation {
				t.Errorf("%s is in generation %d after the wait, want %d", p.name(), p.generation, generation)
			}
		}
		c.stallFeedFor(0)
	})
}

// The node saves after a long wait, or earlier if it has an error. No audit precedes either checkpoint.
func TestABitThatFlipsDuringAWaitForTheFeedIsNotSaved(t *testing.T) {
	t.Parallel()
	w := fedWorkload(t, testjobs.Fed{Training: true, Epochs: 10, Seed: 4})
	for _, large := range []bool{false, true} {
		for _, fails := range []bool{false, true} {
			o := quietOptions(1, w, 3)
			o.Large = large
			mustRun(t, o, func(c *Cluster) {
				c.begin(3)
				c.stallFeedFor(10 * time.Minute)
				p := c.process("node-2")
				waits := func() bool { return strings.Contains(p.host.Node().Waiting(p.Now()), "writes the feed") }
				c.await(time.Minute, "the wait for the feed", waits)
				c.flipAt(p, 1)
				if fails {
					p.handle(func() { p.host.Abort(errors.New("an unrelated error")) })
				}
				c.await(time.Minute, "the exit of the node", func() bool { return p.exit != nil })
				if !errors.As(p.exit.Err, new(*replica.ExpelledError)) {
					c.failf("%s exits with %v", p.name(), p.exit.Err)
				}
				c.checks.flipped.checkDisk(&c.checks, p)
				c.stallFeedFor(0)
			})
		}
	}
}

// A periodic checkpoint is due, but the batch for its audit is late.
func TestAWrongGradientIsNotSavedWhileTheWriterIsSlow(t *testing.T) {
	t.Parallel()
	w := fedWorkload(t, testjobs.Fed{Training: true, Epochs: 20, Seed: 3})
	due := uint64(w.Task.Job.Checkpoint.EverySteps)
	mustRun(t, quietOptions(1, w, 3), func(c *Cluster) {
		awaitStep := func(step uint64) {
			hasStep := func(p *process) bool { return p.state().Step == step }
			c.await(time.Minute, "a step", func() bool { return c.anyRunning(hasStep) })
		}
		c.begin(3)
		awaitStep(due - 1)
		flip := &bitFlip{node: c.process("node-1"), what: "all gradients", gradient: true, element: 3, bit: 20}
		c.checks.flipped = flip
		awaitStep(due)
		if !flip.spent || c.anyRunning(func(p *process) bool { return p.state().Feed.Pauses }) {
			c.failf("step %d has no wrong gradient, or a pause audits it", due)
		}
		c.stallFeedFor(3 * time.Second)
		c.await(time.Minute, "the rollback", flip.hasRolledBack)
	})
}
