package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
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

// Only a is asked. The others train on until gossip tells them, so a has to copy their checkpoint.
func TestAStopReachesAllNodesAndLeavesThemOneCheckpoint(t *testing.T) {
	t.Parallel()
	task := changedTask(t, testjobs.Small, func(j *job.Job) { j.Epochs = 1_000_000 })
	f := newCluster(t, task)
	ctx, cancel := context.WithCancel(t.Context())
	defer f.wg.Wait()
	defer cancel()
	config := func(name, seed string) Config {
		c := f.config(name, seed, 3)
		c.brake = func(ctx context.Context, _ uint64) { notify.Wait(ctx, nil, 5*time.Millisecond) }
		return c
	}
	var addr atomic.Value
	training, trains := context.WithCancel(ctx)
	defer trains()
	a := config("a", "")
	a.Stay, a.Health, a.Status = true, NewHealth(), func(s *report.Status) {
		if addr.Store(s.GRPC); s.Progress.World == 3 && s.Progress.Step > 0 {
			trains()
		}
	}
	f.start(ctx, a)
	seed := <-f.seed
	b, c := f.start(ctx, config("b", seed)), f.start(ctx, config("c", seed))
	<-training.Done()

	client := rpc.NewClient(rpc.ClientConfig{})
	defer client.Close()
	if _, err := RequestStop(ctx, client, addr.Load().(string), [32]byte{1}, func(string) {}); err == nil {
		t.Error("the request for another run was accepted")
	}
	reply := must(RequestStop(ctx, client, addr.Load().(string), task.Trajectory, func(string) {}))(t)
	<-b
	<-c
	if s := askStatus(t, addr.Load().(string)); s.State != "stopped" || !a.Health.Live() {
		t.Errorf("the node that stays is %s, live %v", s.State, a.Health.Live())
	}
	cancel()
	f.wg.Wait()
	for name, o := range f.out {
		store := must(checkpoint.Open(checkpoint.OS(), config(name, "").Checkpoints))(t)
		newest := must(store.LoadVersion(task.Trajectory, slices.Max(must(store.Versions(task.Trajectory))(t))))(t)
		if o.err != nil || o.Reason != "stopped" || newest.Step != reply.Step || o.Step != reply.Step {
			t.Errorf("%s: %q at step %d (%v), with the checkpoint of step %d; want that of step %d", name, o.Reason, o.Step, o.err, newest.Step, reply.Step)
		}
		if want := fmt.Sprintf("%x", checkpoint.Describe(newest).ModelDigest()); o.ModelSHA256 != want {
			t.Errorf("%s reports the model %s, but has stored %s", name, o.ModelSHA256, want)
		}
	}
}

func TestAStopReportsANodeThatCannotCopyTheCheckpoint(t *testing.T) {
	t.Parallel()
	task := changedTask(t, testjobs.Small, func(j *job.Job) { j.Epochs = 1_000_000 })
	f := newCluster(t, task)
	f.mayFail = []string{"a"}
	ctx, cancel := context.WithCancel(t.Context())
	defer f.wg.Wait()
	defer cancel()
	var addr atomic.Value
	training, trains := context.WithCancel(ctx)
	defer trains()
	a := f.config("a", "", 2)
	a.Status = func(s *report.Status) {
		if addr.Store(s.GRPC); s.Progress.World == 2 && s.Progress.Step > 0 {
			trains()
		}
		if s.State == "stopping" { // a file takes the place of its checkpoints
			replace := func() error { return errors.Join(os.RemoveAll(a.Checkpoints), os.WriteFile(a.Checkpoints, nil, 0o644)) }
			err := replace()
			for tries := 0; err != nil && tries < 100; tries++ { // a checkpoint that is being written adds files
				err = replace()
			}
			if err != nil {
				t.Error(err)
			}
		}
	}
	f.start(ctx, a)
	f.start(ctx, f.config("b", <-f.seed, 2))
	<-training.Done()

	client := rpc.NewClient(rpc.ClientConfig{})
	defer client.Close()
	if _, err := RequestStop(ctx, client, addr.Load().(string), task.Trajectory, func(string) {}); err == nil || !strings.Contains(err.Error(), "cannot copy the newer checkpoint of b") {
		t.Errorf("got %v, want the failure of the copy", err)
	}
}
