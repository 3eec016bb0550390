package sim

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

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
	for _, f := range testjobs.Layers() {
		w := workloadOfTestJob(t, f)
		finishesOn(t, w, 2)
		finishesOn(t, w, 3)
	}
}

func TestWholeJobsEndTheSameOnAnyNodesAndKernels(t *testing.T) {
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
			for n := longtest.Or(3, 1); n <= 3; n++ {
				finishesOn(t, w, n)
			}
		}
	}
}
