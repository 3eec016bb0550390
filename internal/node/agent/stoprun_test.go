package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// askStatus returns what "dlnode status" gets from the node at addr.
func askStatus(t *testing.T, addr string) (s report.Status) {
	client := rpc.NewClient(rpc.ClientConfig{CallTimeout: time.Minute})
	defer client.Close()
	answer, err := client.Status(t.Context(), addr)
	if err != nil || json.Unmarshal(answer, &s) != nil {
		t.Errorf("status of %s: %q, %v", addr, answer, err)
	}
	return s
}

// An endlessRun is a cluster that trains until it is stopped, and writes no checkpoint before.
type endlessRun struct {
	*testCluster
	client   *rpc.Client
	statuses sync.Map // the last *report.Status, by name of the node
}

func newEndlessRun(t *testing.T) *endlessRun {
	task := changedTask(t, testjobs.Small, func(j *job.Job) {
		j.Epochs, j.StepsPerEpoch, j.Checkpoint.EverySteps = 1, 1_000_000, 0
	})
	r := &endlessRun{testCluster: newCluster(t, task), client: rpc.NewClient(rpc.ClientConfig{})}
	t.Cleanup(r.client.Close)
	return r
}

func (r *endlessRun) config(name string, nodes int) Config {
	c := r.testCluster.config(name, "", nodes)
	c.Status = func(s *report.Status) { r.statuses.Store(name, s) }
	c.brake = func(ctx context.Context, _ uint64) { notify.Wait(ctx, nil, 5*time.Millisecond) } // saves CPU time
	return c
}

func (r *endlessRun) status(name string) *report.Status {
	if s, ok := r.statuses.Load(name); ok {
		return s.(*report.Status)
	}
	return &report.Status{}
}

// begin starts node a and the others, and returns when they have trained a step together.
func (r *endlessRun) begin(ctx context.Context, a Config, others ...Config) {
	r.start(ctx, a)
	seed := r.awaitSeed()
	for _, c := range others {
		c.Gossip.Join = []string{seed}
		r.start(ctx, c)
	}
	r.until("a step of all nodes", func() bool {
		p := r.status("a").Progress
		return p.World == 1+len(others) && p.Step > 0
	})
}

// stop asks node a to stop a run.
func (r *endlessRun) stop(run [32]byte) (StopReply, error) {
	return RequestStop(r.dog.Context(), r.client, r.status("a").GRPC, run, func(string) {})
}

// laggingDisk is the disk of node a. It delays the node's own checkpoint until b has a later step. The node announces
// its stop only afterwards, so it has to copy a newer checkpoint.
type laggingDisk struct {
	checkpoint.FS
	run         *endlessRun
	rejectsCopy bool
	checkpoints atomic.Int64 // that were begun
}

func (d *laggingDisk) MkdirTemp(parent, prefix string) (string, io.Closer, error) {
	r := d.run
	if d.checkpoints.Add(1) > 1 && d.rejectsCopy {
		return "", nil, &fs.PathError{Op: "mkdir", Path: parent, Err: syscall.EIO}
	}
	isBehind := func() bool {
		a, b := r.status("a"), r.status("b")
		return a.State == "stopping" && a.Progress.World == 0 && b.Progress.Step > a.Progress.Step
	}
	for changed := r.changed.Next(); !isBehind() && notify.Wait(r.dog.Context(), changed, 0); {
		changed = r.changed.Next()
	}
	return d.FS.MkdirTemp(parent, prefix)
}

// Only a is asked. The others train on until gossip tells them, so a has to copy their checkpoint.
func TestAStopReachesAllNodesAndLeavesThemOneCheckpoint(t *testing.T) {
	t.Parallel()
	r := newEndlessRun(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a, disk := r.config("a", 3), &laggingDisk{FS: checkpoint.OS(), run: r}
	a.Stay, a.Health, a.fs = true, NewHealth(), disk
	r.begin(ctx, a, r.config("b", 3), r.config("c", 3))

	if _, err := r.stop([32]byte{1}); err == nil {
		t.Error("the request for another run was accepted")
	}
	reply := must(r.stop(r.task.Trajectory))(t)
	r.ends(t, "b", busy)
	r.ends(t, "c", busy)
	if s := askStatus(t, r.status("a").GRPC); s.State != "stopped" || !a.Health.Live() {
		t.Errorf("the node that stays is %s, live %v", s.State, a.Health.Live())
	}
	if written := disk.checkpoints.Load(); written < 2 || reply.Lost != nil {
		t.Errorf("a has written %d checkpoints, want its own and a copy; it has lost %v", written, reply.Lost)
	}
	cancel()
	r.wg.Wait()
	run := r.task.Trajectory
	for name, o := range r.out {
		store := must(checkpoint.Open(checkpoint.OS(), r.config(name, 3).Checkpoints))(t)
		newest := must(store.LoadVersion(run, slices.Max(must(store.Versions(run))(t))))(t)
		if o.err != nil || o.Reason != "stopped" || newest.Step != reply.Step || o.Step != reply.Step {
			t.Errorf("%s: %q at step %d (%v), with the checkpoint of step %d; want that of step %d",
				name, o.Reason, o.Step, o.err, newest.Step, reply.Step)
		}
		if want := fmt.Sprintf("%x", checkpoint.Describe(newest).ModelDigest()); o.ModelSHA256 != want {
			t.Errorf("%s reports the model %s, but has stored %s", name, o.ModelSHA256, want)
		}
	}
}

// The node tries to copy the checkpoint from each of the others.
func TestAStopReportsANodeThatCannotCopyTheCheckpoint(t *testing.T) {
	t.Parallel()
	r := newEndlessRun(t)
	a := r.config("a", 3)
	a.fs, a.outageLimit = &laggingDisk{FS: checkpoint.OS(), run: r, rejectsCopy: true}, time.Millisecond
	r.begin(t.Context(), a, r.config("b", 3), r.config("c", 3))
	const want = "cannot copy the newer checkpoint of "
	if reply, err := r.stop(r.task.Trajectory); err == nil || !strings.Contains(err.Error(), want) || reply.Step == 0 {
		t.Errorf("got %v at step %d, want the failure of the copy and the node's own checkpoint", err, reply.Step)
	}
}

// On a busy machine, the second request of dlnode stop can come long after the first.
func TestAStoppedNodeWaitsForTheCallerThatHasAskedIt(t *testing.T) {
	t.Parallel()
	r := newEndlessRun(t)
	r.begin(t.Context(), r.config("a", 1))
	request := wire.Envelope{Trajectory: r.task.Trajectory, Payload: []byte(stopMessage)}
	ctx, cancel := context.WithTimeout(r.dog.Context(), busy)
	defer cancel()
	var first StopReply
	receipt := must(r.client.Deliver(ctx, r.status("a").GRPC, request))(t)
	if err := json.Unmarshal(receipt, &first); err != nil || first.Done {
		t.Fatalf("the first reply is %+v (%v)", first, err)
	}
	r.until("the stop", func() bool { return r.status("a").State == "stopped" })
	notify.Wait(ctx, nil, stopLinger+stopLinger/2) // the time after which a node that was not asked has exited
	if reply, err := r.stop(r.task.Trajectory); err != nil || !reply.Done || reply.Step == 0 {
		t.Errorf("the next reply is %+v (%v)", reply, err)
	}
}
