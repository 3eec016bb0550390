package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/adoption"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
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
			f.t.Cleanup(func() { dataset.Close(train, test) })
			return step.NewTask(j, train, test)
		},
	}
	return c
}

func TestNodesWithoutDataEndWithTheStateOfOne(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	f.run(t.Context(), f.config("a", "", 3), f.fromPeers("b", "", 3, f.task.Job), f.fromPeers("c", "", 3, f.task.Job))
	f.checkFinished(fitted(t, f.task))
	if !f.reported("3 nodes (a, b, c)") || !f.reported(" has the data") {
		t.Errorf("the three never trained together: %q", f.events)
	}
}

func TestDataThatAreNotThoseOfTheRunAreRejected(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	f := newCluster(t, task)
	c := f.fromPeers("b", f.startWaiting(), 0, task.Job)
	forgotten := false
	c.FromPeers.Forget = func() error { forgotten = true; return nil }
	c.FromPeers.Open = func(context.Context, dataset.Source) (*step.Task, error) {
		return step.NewTask(task.Job, dataset.Slice(task.Train, 0, task.Train.Len()-1), nil) // as if a had sent another index
	}
	_, err := f.runHere(context.Background(), c)
	if err == nil || !strings.Contains(err.Error(), "index of a different dataset") || !forgotten {
		t.Errorf("got %v, forgotten %v", err, forgotten)
	}
}

func TestAJoinedNodeStopsCopyingWhenTheRunIsOver(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	first := f.startWaiting()
	c := f.fromPeers("late", first, 0, f.task.Job)
	c.Joined = &Joined{Invitation: Invitation{Run: f.task.Trajectory}}
	c.FromPeers.Open = func(ctx context.Context, _ dataset.Source) (*step.Task, error) {
		must(f.runHere(t.Context(), f.config("b", first, 0)))(t) // the node that the first one waits for
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if _, err := f.runHere(t.Context(), c); !errors.Is(err, ErrTooLate) {
		t.Errorf("got %v", err)
	}
}

func TestNodeWithoutDataCanLeave(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	r, err := f.runHere(cancelled(), f.fromPeers("b", "", 0, task.Job))
	if err != nil || r.Finished || r.Reason != errStopped.Error() {
		t.Errorf("%+v, %v", r, err)
	}
}

// The file with the weights is on one machine. Another one gets what the run starts from, also from a node that has it from
// the first.
func TestNodesWithoutTheWeightsGetTheStartingState(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	unloaded := changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Weights = &job.Weights{From: "w"} })
	f, j := newCluster(t, withOtherStart(t, unloaded)), unloaded.Job
	b := f.config("b", "", 3)
	b.Task, b.FromPeers = nil, &FromPeers{Job: j, OwnData: true, Open: func(context.Context, dataset.Source) (*step.Task, error) { return unloaded, nil }}
	f.run(t.Context(), f.config("a", "", 3), b, f.fromPeers("c", "", 3, j))
	f.checkFinished(fitted(t, f.task))
	alone := f.config("d", "", 0)
	alone.Task = unloaded
	if _, err := f.runHere(context.Background(), alone); !errors.Is(err, step.ErrNoWeights) {
		t.Errorf("a node without its starting state ends with %v", err)
	}
}

func TestANodeThatJoinsAForkTakesOnlyItsData(t *testing.T) {
	t.Parallel()
	plain := smallTask(t)
	fork := withOtherStart(t, plain)
	peers, _ := newTestData(t)
	for name, task := range map[string]*step.Task{"a": plain, "b": fork} {
		identity := must(json.Marshal(task.Identity()))(t)
		describe := func(context.Context) ([]byte, error) { return identity, nil }
		s := rpc.Serve(rpc.ServerConfig{Listener: must(net.Listen("tcp", "127.0.0.1:0"))(t), Handlers: rpc.Handlers{Describe: describe}})
		t.Cleanup(s.Close)
		peers.up(view.Fact{ID: name, Incarnation: 1, Addr: s.Addr(), Trajectory: task.Trajectory})
	}
	a := &agent{peers: peers, client: peers.client, log: peers.log}
	a.cfg.FromPeers, a.cfg.fork = &FromPeers{Job: plain.Job}, &Adopted{Start: fork.ForkStart()}
	if same, _, err := a.compareJobs(t.Context()); same == nil || same.ID != "b" {
		t.Errorf("it takes the data of %v (error %v), want b", same, err)
	}
}

func TestANodeWithoutDataLeavesAnAdoptedRunThatIsGone(t *testing.T) {
	t.Parallel()
	for _, isCopying := range []bool{false, true} {
		t.Run(fmt.Sprint("while it copies: ", isCopying), func(t *testing.T) {
			t.Parallel()
			f := newCluster(t, smallTask(t))
			c := f.fromPeers("b", f.startWaiting(), 0, f.task.Job)
			gone := withOtherStart(t, f.task).ForkStart()
			c.fork = &Adopted{AdoptError: adoptError(adoption.Take{Start: true}), Start: gone}
			c.adoptedRunWait = time.Millisecond
			open, forgotten := c.FromPeers.Open, false
			c.FromPeers.Kept, c.FromPeers.Forget = isCopying, func() error { forgotten = true; return nil }
			c.FromPeers.Open = func(ctx context.Context, others dataset.Source) (*step.Task, error) {
				if forgotten {
					return open(ctx, others)
				}
				<-ctx.Done() // no node serves the data of the adopted run
				return nil, ctx.Err()
			}
			f.start(t.Context(), c)
			f.wg.Wait()
			f.checkFinished(fitted(t, f.task), "a", "b")
		})
	}
}
