package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

var record = flag.Bool("record", false, "record the final states of the workloads; only after a change of the numerics version")

// singleNode runs one node without faults.
func singleNode(w *Workload) Options {
	return Options{Workload: w, Nodes: 1, Compute: 2 * time.Millisecond, Faults: LatencyOnly(), FormBound: time.Minute, EndBound: 10 * time.Minute}
}

// All other tests compare with these states.
func TestASingleNodeEndsWithTheRecordedState(t *testing.T) {
	var lines []string
	for _, w := range workloads(t) {
		if *record {
			w.Want = [32]byte{} // turns the check of the final state off
		}
		c := mustStop(t, singleNode(w), (*Cluster).startNodes)
		d := c.processes[0].host.Node().Digest()
		s := c.processes[0].state()
		t.Logf("%s: %d versions, %d steps, %d retries, %d parameters, early stop after epoch %d of %d, best %d",
			w.Name, s.Transition, s.Step, s.Repeats, len(s.Params()), s.Stopping.Stopped, w.Task.Job.Epochs, s.Stopping.BestEpoch)
		lines = append(lines, fmt.Sprintf("%s %d %x", w.Name, w.Task.Job.Numerics, d))
		if !*record && d != w.Want {
			t.Errorf("%s ends with %x", w.Name, d)
		}
	}
	if *record {
		writeFile(t, goldenFile, strings.Join(lines, "\n")+"\n")
	}
}

func TestEveryWorldSizeGivesTheSameBits(t *testing.T) {
	t.Parallel()
	for i, w := range workloads(t) {
		for _, n := range longtest.Or([]int{3 + i}, []int{2, 3, 4, 5, 6, 7}) {
			finishesOn(t, w, n)
		}
	}
}

// workloadOfTestJob returns a workload with the final state that one process computes outside the simulator.
func workloadOfTestJob(t *testing.T, f testjobs.File) *Workload {
	t.Helper()
	j, err := job.Parse(f.Name, f.Text)
	if err != nil {
		t.Fatal(err)
	}
	w, err := NewWorkload(j)
	if err == nil {
		err = w.trainAlone()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// finishesOn runs a workload on n nodes without faults.
func finishesOn(t *testing.T, w *Workload, n int) {
	t.Helper()
	o := singleNode(w)
	o.Nodes, o.Seed = n, uint64(n)
	if r := Run(o); r.Failure != nil || r.Finished != n {
		t.Errorf("%s on %d nodes with %s: %v, %d finished\n%s", w.Name, n, kernel.Name(), r.Failure, r.Finished, tail(rerunTraced(o).Trace, 60))
	}
}

// Package internal/engine/step compares the result of one process with recorded values, for each instruction set and number of
// threads.
func TestEveryTestJobEndsTheSameOnAnyNumberOfNodes(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	for _, f := range testjobs.Layers() {
		w := workloadOfTestJob(t, f)
		finishesOn(t, w, 2)
		finishesOn(t, w, 3)
	}
}

func TestWholeJobsEndTheSameOnAnyNodesAndKernels(t *testing.T) {
	longtest.Only(t)
	was := kernel.Name()
	defer func() {
		if err := kernel.Use(was); err != nil {
			t.Error(err)
		}
	}()
	for _, f := range testjobs.Whole() {
		w := workloadOfTestJob(t, f)
		for _, variant := range kernel.Variants() {
			if err := kernel.Use(variant); err != nil {
				t.Fatal(err)
			}
			for n := 1; n <= 3; n++ {
				finishesOn(t, w, n)
			}
		}
	}
}

// wholeWorkload returns the workload of a job of testjobs.Whole.
func wholeWorkload(t *testing.T, name string) *Workload {
	t.Helper()
	all := testjobs.Whole()
	return workloadOfTestJob(t, all[slices.IndexFunc(all, func(f testjobs.File) bool { return f.Name == name })])
}

func TestNodesGetEqualNumbersOfTokens(t *testing.T) {
	t.Parallel()
	w := wholeWorkload(t, "uneven")
	tokens := func(step uint64, r shard.Range, units []int) (n int) {
		x, y := make([]float32, w.Task.Trained.InputLen()), make([]float32, 1)
		for place := r.Lo; place < r.Hi; place++ {
			unit := place
			if units != nil {
				unit = units[place-r.Lo]
			}
			for _, i := range w.Task.Plan.Samples(step, unit, nil) {
				if _, err := w.Task.Train.Read(i, x, y); err != nil {
					t.Fatal(err)
				}
				n += w.Task.Trained.Tokens(x)
			}
		}
		return n
	}
	longest := map[uint64]int{} // by step, the tokens of the node that has most
	mustRun(t, quietOptions(1, w, 3), func(c *Cluster) {
		c.hook = func(_ *process, e any) {
			if done, ok := e.(replica.Committed); ok && done.Kind == step.Update && done.World == 3 {
				longest[done.Step-1] = max(longest[done.Step-1], tokens(done.Step-1, done.Range, done.Units))
			}
		}
		c.startNodes()
	})
	got, even := 0, 0
	for s, n := range longest {
		most := 0
		for _, r := range shard.NewPace(3).Assign(w.Task.Plan.Microbatches(s), 0) {
			most = max(most, tokens(s, r, nil))
		}
		got, even = got+n, even+most
	}
	if got >= even {
		t.Errorf("in %d steps, the busiest nodes had %d tokens, and would have %d with equal numbers of microbatches", len(longest), got, even)
	}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestUnevenTextsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	for _, r := range runAll([]*Workload{wholeWorkload(t, "uneven"), wholeWorkload(t, "unevenrounds")}, *from, *seeds/4, false) {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestWhitenedMuonSurvivesRandomFaults(t *testing.T) {
	t.Parallel()
	loads := []*Workload{wholeWorkload(t, "muon"), wholeWorkload(t, "muonquantized")}
	for _, r := range runAll(loads, *from, *seeds/8, false) {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

// promptedWorkloads returns workloads whose samples share prefixes, in exact steps and in rounds.
func promptedWorkloads(t *testing.T) (all []*Workload) {
	t.Helper()
	for _, fields := range []string{"", "sync: {virtual_workers: 8, local_steps: 2}"} {
		j, data, err := testjobs.Prompted(fields)
		if err != nil {
			t.Fatal(err)
		}
		w, err := workloadOn(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.trainAlone(); err != nil || !w.Task.Trained.SharesPrefixes() {
			t.Fatalf("training failed (%v), or shares no prefixes", err)
		}
		all = append(all, w)
	}
	return all
}

func TestSharedPrefixesEndTheSameOnAnyNodesWithAKill(t *testing.T) {
	t.Parallel()
	for _, w := range promptedWorkloads(t) {
		for _, nodes := range []int{1, 3, 8} {
			mustRun(t, quietOptions(uint64(nodes), w, nodes), func(c *Cluster) {
				c.begin(3)
				c.killProcess(c.running()[0], killed)
			})
		}
	}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestSharedPrefixesSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	start := time.Now()
	results := runAll(promptedWorkloads(t), *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}
