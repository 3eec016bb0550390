package sim

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// exchangeWorkload returns a workload whose steps have six microbatches and five exchanges.
func exchangeWorkload(t *testing.T) *Workload {
	t.Helper()
	return wholeWorkload(t, "synchronized")
}

// shardedExchanges borrows microbatches in its disputes, and has the rows of a sparse table in its headers.
func shardedExchanges(t *testing.T) *Workload {
	t.Helper()
	return workloadOfTestJob(t, testjobs.File{Name: "sharded exchanges", Text: []byte(`
data: {synthetic: {samples: 90, test_samples: 1, features: 4, classes: 3, vocabulary: 30}}
model:
  - embedding: {input_dim: 30, output_dim: 3, sparse: true}
  - flatten
  - batch_normalization: {synchronized: true}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 12, microbatch: 3}
shuffle: shards
epochs: 8
checkpoint: {every_steps: 4}`)})
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestExchangesSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	loads, start := []*Workload{exchangeWorkload(t), shardedExchanges(t)}, time.Now()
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

func TestExchangesGiveTheSameBitsOnOneToNineNodes(t *testing.T) {
	t.Parallel()
	w := exchangeWorkload(t)
	for _, nodes := range longtest.Or([]int{2, 7}, []int{1, 2, 3, 4, 5, 6, 7, 8, 9}) {
		mustRun(t, quietOptions(uint64(nodes), w, nodes), (*Cluster).startNodes)
	}
}

func TestTheGradientIsSentBetweenTheExchanges(t *testing.T) {
	t.Parallel()
	w := exchangeWorkload(t)
	o := quietOptions(1, w, 3)
	o.SegmentBytes = 64
	mustRun(t, o, func(c *Cluster) {
		c.begin(1)
		p, isEarly := c.running()[0], false
		c.observe(func(q *process, e any) {
			if f, ok := e.(allreduce.Frame); ok && q == p && !f.Express && f.Kind != allreduce.Header {
				isEarly = isEarly || p.paused != nil
			}
		})
		c.await(time.Minute, "a frame of the gradient while the passes are paused", func() bool { return isEarly })
	})
}

// atExchange calls do once, when a process is about to send its parts of an exchange, counted from now on.
func (c *Cluster) atExchange(p *process, exchange int, do func(message exchangeMessage)) {
	seen := 0
	c.observe(func(q *process, e any) {
		if message, ok := e.(exchangeMessage); ok && q == p {
			if seen++; seen == exchange+1 {
				do(message)
			}
		}
	})
	c.await(time.Minute, fmt.Sprint("exchange ", exchange), func() bool { return seen > exchange })
}

func TestANodeMayDieAtEachExchange(t *testing.T) {
	t.Parallel()
	w := exchangeWorkload(t)
	for exchange := range w.Task.Exchanges() {
		mustRun(t, quietOptions(uint64(exchange), w, 3), func(c *Cluster) {
			c.begin(2)
			p := c.running()[exchange%3]
			c.atExchange(p, exchange, func(exchangeMessage) { p.kill(killed) })
			c.awaitView(2)
			c.startLate("late")
		})
	}
}

// largeExchanges returns a workload with two exchanges of 2 MB, in two rounds each.
func largeExchanges(t *testing.T) *Workload {
	t.Helper()
	return workloadOfTestJob(t, testjobs.File{Name: "large exchanges", Text: []byte(`
data: {synthetic: {samples: 12, test_samples: 1, features: 4, classes: 3}}
model:
  - dense: 32
  - repeat_vector: {n: 4000}
  - flatten
  - batch_normalization: {synchronized: true, center: false, scale: false}
  - reshape: {target_shape: [4000, 32]}
  - global_average_pooling1d
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 6, microbatch: 2}
epochs: 3`)})
}

func TestAnExchangeOfMegabytesSurvivesEachFault(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	w := largeExchanges(t)
	run := func(seed uint64, inject func(c *Cluster, p *process)) []string {
		o := quietOptions(seed, w, 4)
		o.SegmentBytes = 256 << 10
		return mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			inject(c, c.running()[1])
		}).Trace
	}
	trace := run(0, func(c *Cluster, _ *process) {
		isSpent := false
		c.observe(func(_ *process, e any) {
			if sums, ok := e.(localSums); ok && !isSpent && len(sums) > 2*step.LargeExchange {
				sums[2], isSpent = sums[2]+1, true
			}
		})
	})
	if count(trace, "checksum mismatch after an exchange") == 0 || count(trace, "fault: ") > 0 {
		t.Errorf("a corrupt term: want a retry, and no faulty node\n%s", tail(trace, 60))
	}
	for round := range 4 {
		run(uint64(round), func(c *Cluster, p *process) {
			c.atExchange(p, round, func(exchangeMessage) { p.kill(killed) })
		})
	}
	var bad *process
	trace = run(5, func(c *Cluster, p *process) {
		bad, c.checks.flipped = p, &bitFlip{node: p, what: "a part", gradient: true, element: -1}
		p.engine.InjectPartFault(func(_ *step.Attempt, _, _ int, part []float64) { part[7] = math.NaN() })
	})
	if named := count(trace, "fault: "+bad.id+" computed the contrib"); named == 0 || named != count(trace, "fault: ") {
		t.Errorf("a corrupt part: want that only %s is named\n%s", bad.id, tail(trace, 60))
	}
}

func TestAPartThatIsCorruptedInTransitIsSentAgain(t *testing.T) {
	t.Parallel()
	r := mustRun(t, quietOptions(1, exchangeWorkload(t), 3), func(c *Cluster) {
		c.begin(2)
		c.atExchange(c.running()[1], 1, func(message exchangeMessage) { message[len(message)-2] ^= 1 })
	})
	if count(r.Trace, "checksum mismatch after an exchange") == 0 || count(r.Trace, "fault: ") > 0 {
		t.Errorf("want a retry, and no faulty node\n%s", tail(r.Trace, 60))
	}
}

// A part that is slightly wrong is found by a spot check. A huge one makes the gradients of healthy nodes overflow, and
// a NaN makes all of them NaN. The simulator checks that no other node is expelled, and that the final state is right.
func TestACorruptPartNamesItsNodeAndNoOther(t *testing.T) {
	t.Parallel()
	w := exchangeWorkload(t)
	faults := []struct {
		name   string
		change func(float64) float64
		isOnce bool
	}{
		{"slightly wrong", func(x float64) float64 { return 1.001 * x }, false},
		{"always huge", func(float64) float64 { return 1e12 }, false},
		{"huge once", func(float64) float64 { return 1e12 }, true},
		{"always NaN", func(float64) float64 { return math.NaN() }, false},
		{"NaN once", func(float64) float64 { return math.NaN() }, true},
	}
	for i, f := range faults {
		for _, rank := range longtest.Or([]int{i % 3}, []int{0, 1, 2}) {
			var bad *process
			r := mustRun(t, quietOptions(uint64(i), w, 3), func(c *Cluster) {
				c.begin(2)
				bad = c.running()[rank]
				c.checks.flipped = &bitFlip{node: bad, what: "a part", gradient: true, element: -1}
				isSpent := false
				bad.engine.InjectPartFault(func(_ *step.Attempt, _, exchange int, part []float64) {
					if exchange == 4 && !isSpent { // the last one of the backward pass
						part[1], isSpent = f.change(part[1]), f.isOnce
					}
				})
			})
			named := count(r.Trace, "fault: "+bad.id+" computed the contributions of microbatch")
			if named == 0 || named != count(r.Trace, "fault: ") {
				t.Errorf("%s: want that only %s is named\n%s", f.name, bad.id, tail(r.Trace, 60))
			}
		}
	}
}

// All ranks are equally fast, and a slow link makes them wait in each exchange. Were that wait a part of the time that
// a rank reports, the all-reduce would seem to cost nothing, and all nodes would keep training.
func TestASlowLinkLeadsToFewerNodesAndNamesTheExchanges(t *testing.T) {
	t.Parallel()
	o := standbyOptions(1, longExchangeWorkload(t), 3)
	o.Compute = 20 * time.Millisecond
	o.Faults.MinDelay, o.Faults.MaxDelay = 30*time.Millisecond, 30*time.Millisecond
	r := mustRun(t, o, func(c *Cluster) {
		c.begin(1)
		c.awaitTrainers(30*time.Second, 1)
		c.awaitCopy(c.standbys()[0]) // it rehearses without a record of the exchanges
		c.keepsView(10 * time.Second)
	})
	if count(r.Trace, "in its 5 exchanges") == 0 || count(r.Trace, "sync: {") > 0 || count(r.Trace, "fault: ") > 0 {
		t.Errorf("want a sentence on the exchanges, without advice to use sync\n%s", tail(r.Trace, 60))
	}
}

// longExchangeWorkload is exchangeWorkload with enough steps for standby.
func longExchangeWorkload(t *testing.T) *Workload {
	t.Helper()
	j := *exchangeWorkload(t).Task.Job
	j.Epochs = 150
	w, err := NewWorkload(&j)
	if err == nil {
		err = w.trainAlone()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// Each rank waits for the slowest one in every exchange, so their times differ only without these waits.
func TestASlowNodeGetsFewerMicrobatchesDespiteExchanges(t *testing.T) {
	t.Parallel()
	mustRun(t, quietOptions(1, longExchangeWorkload(t), 2), func(c *Cluster) {
		c.unitTime = func(p *process) time.Duration {
			if p.id == "node-2" {
				return 100 * time.Millisecond
			}
			return 20 * time.Millisecond
		}
		var shares []int
		c.observe(func(p *process, e any) {
			if done, ok := e.(replica.Committed); ok && p.id == "node-2" && done.Samples == 16 {
				shares = append(shares, done.Range.Len())
			}
		})
		c.begin(1)
		c.await(time.Minute, "one microbatch on the slow node", func() bool { return slices.Contains(shares, 1) })
		c.unitTime = nil
	})
}
