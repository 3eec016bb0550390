package sim

import (
	"math"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// sparseWorkloads returns workloads with sparse tables, in exact and in quantized steps.
func sparseWorkloads(t *testing.T) []*Workload {
	t.Helper()
	return []*Workload{wholeWorkload(t, "sparse"), wholeWorkload(t, "sparsequantized")}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestSparseTablesSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	start := time.Now()
	results := runAll(sparseWorkloads(t), *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

func TestSparseTablesEndTheSameOnAnyNodesWithAKill(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, w := range sparseWorkloads(t) {
		for _, nodes := range []int{1, 3, 8} {
			mustRun(t, quietOptions(uint64(nodes), w, nodes), func(c *Cluster) {
				c.begin(3)
				c.killProcess(c.running()[0], killed)
			})
		}
	}
}

// tableWorkload returns a workload whose only parameters are a sparse table.
func tableWorkload(t *testing.T) *Workload {
	t.Helper()
	return workloadOfTestJob(t, testjobs.File{Name: "table", Text: []byte(`
data: {synthetic: {samples: 60, test_samples: 1, features: 4, classes: 3, vocabulary: 30}}
model: [embedding: {input_dim: 30, output_dim: 3, sparse: true}, global_average_pooling1d, activation: softmax]
loss: sparse_categorical_crossentropy
optimizer: sgd
batch: {global: 8, microbatch: 2}
epochs: 9`)})
}

func TestAModelOfOnlyATableSurvivesAKillAndAJoin(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, tableWorkload(t), 3)
	o.Compute = 200 * time.Millisecond
	mustRun(t, o, func(c *Cluster) {
		c.begin(3)
		c.killProcess(c.running()[0], killed)
		c.awaitView(2)
		c.startLate("late")
		c.awaitView(3)
	})
}

func TestALearnerAppliesTheRowsInLogEntries(t *testing.T) {
	t.Parallel()
	for _, w := range sparseWorkloads(t) {
		o := quietOptions(1, w, 2)
		o.Trace, o.Compute = true, 200*time.Millisecond
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			c.startLate("late")
			c.awaitView(3)
		})
		if count(r.Trace, "caught up at step") == 0 || count(r.Trace, "while the others waited") > 0 {
			t.Errorf("%s: the node has not joined in the background\n%s", w.Name, tail(r.Trace, 40))
		}
	}
}

// The simulator checks that no other node, and no disk, ever has an incorrect state.
func TestANodeFindsAFlippedBitInAnyRowWithoutAMajority(t *testing.T) {
	t.Parallel()
	w := sparseWorkloads(t)[0]
	table := w.Task.Trained.SparseTables()[0]
	for _, large := range []bool{false, true} {
		for nodes := 1; nodes <= 2; nodes++ {
			for row := 1; row < table.Shape[0]; row += longtest.Or(9, 1) { // no sample uses the last ten rows
				o := quietOptions(uint64(row), w, nodes)
				o.Trace, o.Large = true, large
				r := mustRun(t, o, func(c *Cluster) {
					c.begin(7) // between two validations
					p := c.running()[0]
					c.await(time.Minute, "the end of a checkpoint", func() bool { return !p.saving })
					c.checks.flipped = &bitFlip{node: p, what: "a row", at: p.state().Transition}
					weight := &p.state().Params()[table.Off+row*table.Shape[1]]
					*weight = math.Float32frombits(math.Float32bits(*weight) ^ 1<<20)
					c.observe(func(q *process, e any) {
						if done, ok := e.(replica.Committed); ok && q == p && done.Kind == step.Evaluate {
							c.failf("%s has validated with the corrupt row", p.name())
						}
					})
				})
				if count(r.Trace, "of embedding/embeddings is corrupt") == 0 {
					t.Errorf("%d nodes, large %v: row %d is not named\n%s", nodes, large, row, tail(r.Trace, 40))
				}
			}
		}
	}
}
