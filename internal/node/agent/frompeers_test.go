package agent

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// fromPeers configures a node that has the job but no data.
func (f *testCluster) fromPeers(name, join string, expect int, j *job.Job) Config {
	c := f.config(name, join, expect)
	c.Task = nil
	keep := filepath.Join(c.Dir, "data")
	c.FromPeers = &FromPeers{
		Job: j, Kept: dataset.KeptFromPeers(keep, j.Data.(dataset.Spec)),
		Open: func(ctx context.Context, others dataset.Source) (*step.Task, error) {
			train, test, err := task.OpenData(ctx, j, dataset.Env{Peers: others, KeepDir: keep, KeepBytes: 1 << 20})
			if err != nil {
				return nil, err
			}
			f.t.Cleanup(func() { closeAll(f.t, train, test) })
			return step.NewTask(j, train, test)
		},
	}
	return c
}

func closeAll(t *testing.T, all ...dataset.Dataset) {
	for _, d := range all {
		if c, ok := d.(interface{ Close() error }); ok {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestNodesWithoutDataEndWithTheStateOfOne(t *testing.T) {
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 3))
	seed := <-f.seed
	f.start(context.Background(), f.fromPeers("b", seed, 3, task.Job))
	f.start(context.Background(), f.fromPeers("c", seed, 3, task.Job))
	f.wg.Wait()
	for name, o := range f.out {
		if o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
	if !f.reported("3 nodes (a, b, c)") || !f.reported("a has the data") && !f.reported("b has the data") && !f.reported("c has the data") {
		t.Errorf("the three never trained together: %q", f.events)
	}
}

func TestDataThatAreNotThoseOfTheRunAreRejected(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	ctx, leave := context.WithCancel(context.Background())
	a := f.config("a", "", 0)
	a.MinNodes = 2 // so it waits and stays
	f.start(ctx, a)
	c := f.fromPeers("b", <-f.seed, 0, task.Job)
	forgotten := false
	c.FromPeers.Forget = func() error { forgotten = true; return nil }
	c.FromPeers.Open = func(context.Context, dataset.Source) (*step.Task, error) {
		return step.NewTask(task.Job, dataset.Slice(task.Train, 0, task.Train.Len()-1), nil) // as if a had sent another index
	}
	if _, err := Run(context.Background(), c); err == nil || !strings.Contains(err.Error(), "index of a different dataset") || !forgotten {
		t.Errorf("got %v, forgotten %v", err, forgotten)
	}
	leave()
	f.wg.Wait()
}

func TestNodeWithAnotherJobGetsNoData(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	ctx, leave := context.WithCancel(context.Background())
	a := f.config("a", "", 0)
	a.MinNodes = 2 // so it waits and stays
	f.start(ctx, a)
	seed := <-f.seed
	j := *task.Job
	j.Seed++
	c := f.fromPeers("b", seed, 0, &j)
	c.FromPeers.Open = func(context.Context, dataset.Source) (*step.Task, error) {
		t.Error("Open was called")
		return nil, context.Canceled
	}
	_, err := Run(context.Background(), c)
	incompatible := (*replica.IncompatibleError)(nil)
	if !errors.As(err, &incompatible) || !strings.Contains(err.Error(), "seed") {
		t.Errorf("got %v, want the difference in the seed", err)
	}
	leave()
	f.wg.Wait()
}

func TestNodeWithoutDataCanLeave(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	ctx, leave := context.WithCancel(context.Background())
	c := f.fromPeers("b", "", 0, task.Job)
	leave()
	r, err := Run(ctx, c)
	if err != nil || r.Finished || r.Reason != errStopped.Error() {
		t.Errorf("%+v, %v", r, err)
	}
}

// The file with the weights is on one machine. Another one gets what the run starts from, also from a node that has it from
// the first.
func TestNodesWithoutTheWeightsGetTheStartingState(t *testing.T) {
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	j.Weights = &job.Weights{From: "w"}
	unloaded, err := step.NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	from := unloaded.Start()
	from.Params()[0]++
	loaded, err := unloaded.WithStart(step.Snapshot(unloaded, from))
	if err != nil {
		t.Fatal(err)
	}
	want := fitted(t, loaded)
	f := newCluster(t, loaded)
	f.start(context.Background(), f.config("a", "", 3))
	seed := <-f.seed
	b := f.config("b", seed, 3)
	b.Task, b.FromPeers = nil, &FromPeers{Job: j, OwnData: true, Open: func(context.Context, dataset.Source) (*step.Task, error) { return unloaded, nil }}
	f.start(context.Background(), b)
	f.start(context.Background(), f.fromPeers("c", seed, 3, j))
	f.wg.Wait()
	for name, o := range f.out {
		if o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
	alone := f.config("d", "", 0)
	alone.Task = unloaded
	if _, err := Run(context.Background(), alone); !errors.Is(err, step.ErrNoWeights) {
		t.Errorf("a node without its starting state ends with %v", err)
	}
}
