package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func tracedWorkload(t *testing.T, tr testjobs.Traced) *Workload {
	t.Helper()
	w := openTraced(t, tr)
	var feed [][]byte
	if tr.Fed {
		var err error
		if feed, err = tr.Batches(); err != nil {
			t.Fatal(err)
		}
	}
	completeWorkload(t, w, feed)
	return w
}

// tensorWorkload has a feed whose batches are typed tensors of several lengths.
func tensorWorkload(t *testing.T, tr testjobs.Traced) *Workload {
	t.Helper()
	w := openTraced(t, tr)
	feed, err := tr.TensorFeed()
	if err == nil {
		w.feed, err = feed.Decode(w.Task.FeedLayout())
	}
	if err != nil {
		t.Fatal(err)
	}
	completeWorkload(t, w, nil)
	return w
}

func openTraced(t *testing.T, tr testjobs.Traced) *Workload {
	t.Helper()
	j, data, start, err := tr.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	w, err := workloadOn(j, data, nil)
	if err == nil {
		w.Task, err = w.Task.LoadWeights(start)
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// tracedWorkloads returns workloads with programs: with and without exchanges, and with a feed that brings steps.
func tracedWorkloads(t *testing.T) []*Workload {
	t.Helper()
	const stops = "early_stopping: {monitor: val_loss, patience: 6, restore_best: true}"
	return []*Workload{
		tracedWorkload(t, testjobs.Traced{Epochs: 12, More: stops}),
		tracedWorkload(t, testjobs.Traced{Coupled: true, Epochs: 8}),
		tracedWorkload(t, testjobs.Traced{Coupled: true, Fed: true, Epochs: 8}),
	}
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestProgramsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	loads, start := tracedWorkloads(t), time.Now()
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

func TestProgramsGiveTheSameBitsOnAnyNodesWithAReader(t *testing.T) {
	t.Parallel()
	for _, w := range tracedWorkloads(t) {
		for _, nodes := range longtest.Or([]int{3}, []int{1, 2, 3, 5, 9}) {
			o := quietOptions(uint64(nodes), w, nodes)
			o.EpochReader = 50 * time.Millisecond
			mustRun(t, o, (*Cluster).startNodes)
		}
	}
}
