package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func TestMain(m *testing.M) {
	flag.Parse()
	clusters := "8" // most tests wait
	if testing.Short() {
		clusters = "2" // under the race detector they compute
	}
	_ = flag.Set("test.parallel", clusters)
	// A running probe of memberlist outlives its Shutdown until its timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probe"))
}

// fitted returns the digest of the state that one process alone ends with.
func fitted(t *testing.T, task *step.Task) string {
	return hex.EncodeToString(must(step.Fit(t.Context(), task, 1, nil))(t).State[:])
}

// cancelled returns a context with which a node leaves after one step at most.
func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// withOtherStart returns a task that starts from other weights.
func withOtherStart(t *testing.T, task *step.Task) *step.Task {
	from := task.Start()
	from.Params()[0]++
	start := step.Snapshot(task, from)
	start.Model = task.ModelTensors(from.Params()) // a task that waits for its weights stores none
	return must(task.WithStart(start))(t)
}

// Machines without the checkpoint of a fork get its starting state from the others. The first of two that have not started is by
// its name the senior one, which must not make the fork give way.
func TestANodeWithoutTheCheckpointJoinsAFork(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	plain := smallTask(t)
	f := newCluster(t, plain)
	b := f.config("b", "", 3)
	b.Task = withOtherStart(t, plain)
	f.run(t.Context(), b, f.config("a", "", 3), f.fromPeers("c", "", 3, plain.Job))
	f.checkFinished(fitted(t, b.Task))
	if !f.reported("3 nodes (a, b, c)") {
		t.Errorf("the three never trained together: %q", f.events)
	}
	if !f.recorded("a", func(r journal.Record) bool {
		return r.Kind == "fork" && r.Run == hex.EncodeToString(plain.Trajectory[:])
	}) {
		t.Error("the journal of a does not join its two starts to one run")
	}
}

func TestCopyingTheStartOfAForkReportsProgress(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	plain := changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.Model = append([]job.Section{nn.NewDense(1024, "relu"), nn.NewDense(1024, "relu")}, j.Model...) // several pieces
		j.Epochs, j.StepsPerEpoch = 1, 1
	})
	f := newCluster(t, plain)
	b := f.config("b", "", 2)
	b.Task = withOtherStart(t, plain)
	if f.run(t.Context(), b, f.config("a", "", 2)); !f.copied {
		t.Errorf("no progress of the copy among %q", f.events)
	}
}

func TestANodeResumesOnlyFromIntactCheckpointsOfItsRun(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	want, c := fitted(t, f.task), f.config("a", "", 0)
	if o := f.run(cancelled(), c); o.err != nil || o.Finished {
		t.Fatalf("left with %+v", o)
	}
	o := f.run(t.Context(), c)
	if f.checkFinished(want); o.Snapshot() == nil || fmt.Sprintf("%x", checkpoint.Digest(o.Snapshot())) != want {
		t.Error("the result does not have the final state")
	}
	f.run(t.Context(), c) // the run has finished
	f.checkFinished(want)

	if err := os.Truncate(filepath.Join(o.Checkpoint, "model.safetensors"), 10); err != nil {
		t.Fatal(err)
	}
	f.run(t.Context(), c)
	if f.checkFinished(want); !f.recorded("a", func(r journal.Record) bool { return r.Kind == "damaged" }) {
		t.Error("the journal has no event about the corrupt checkpoint")
	}

	c.Task = changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Seed++ })
	_, err := f.runHere(t.Context(), c)
	if !errors.As(err, new(*replica.OtherRunError)) || !strings.Contains(err.Error(), "seed: 8 here, 7 there") {
		t.Errorf("in the directory of another run: %v", err)
	}
}

// A node with another job learns the difference, and gets no data.
func TestNodeWithAnotherJobIsRejected(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	seed := f.startWaiting()
	withData := f.config("b", seed, 0)
	withData.Task = changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Seed++ })
	without := f.fromPeers("c", seed, 0, withData.Task.Job)
	without.FromPeers.Open = func(context.Context, dataset.Source) (*step.Task, error) {
		return nil, errors.New("it opened the data")
	}
	for _, c := range []Config{withData, without} {
		_, err := f.runHere(t.Context(), c)
		if !errors.As(err, new(*replica.IncompatibleError)) || !strings.Contains(err.Error(), "seed: 8 here, 7 there") {
			t.Errorf("%s: %v", c.Gossip.Name, err)
		}
	}
}

func TestPortsAndRunDirectoriesHaveOneProcess(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	taken := f.startWaiting()
	grpc, gossip := f.config("b", "", 0), f.config("b", "", 0)
	grpc.GRPC, gossip.Gossip.Bind = taken, taken
	if _, err := f.runHere(t.Context(), grpc); err == nil || !strings.Contains(err.Error(), "cannot listen on "+taken) {
		t.Errorf("gRPC: %v", err)
	}
	if _, err := f.runHere(t.Context(), gossip); err == nil || !strings.Contains(err.Error(), taken) {
		t.Errorf("gossip: %v", err)
	}
	_, err := f.runHere(t.Context(), f.config("a", "", 0))
	if !errors.As(err, new(*rundir.InUseError)) || !errors.As(err, new(*run.ConfigError)) {
		t.Errorf("run directory: %v", err)
	}
}
