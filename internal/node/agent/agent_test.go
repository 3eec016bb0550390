package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster"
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
	"github.com/dlnode/dlnode/train/report"
)

func TestMain(m *testing.M) {
	flag.Parse()
	clusters := "8" // most tests wait
	if testing.Short() {
		clusters = "2" // under the race detector they compute, and more of them would take each other for dead
	}
	_ = flag.Set("test.parallel", clusters)
	// A running probe of memberlist outlives its Shutdown until its timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probe"))
}

// testCluster runs nodes in this process, with real sockets.
type testCluster struct {
	t    *testing.T
	task *step.Task
	dir  string
	seed chan string // receives the gossip address of a node that joins no other
	wg   sync.WaitGroup

	mayFail []string           // names of the nodes that the test expects to end with an error
	aborted context.Context    // ends when another node has failed
	abort   context.CancelFunc // ends aborted

	mu     sync.Mutex
	out    map[string]outcome // by name of the node
	events []string           // texts
	copied bool               // a node has reported progress in copying the initial state
}

type outcome struct {
	report.Result
	err error
}

func newCluster(t *testing.T, task *step.Task) *testCluster {
	f := &testCluster{t: t, task: task, dir: t.TempDir(), out: map[string]outcome{}, seed: make(chan string, 1)}
	f.aborted, f.abort = context.WithCancel(context.Background())
	t.Cleanup(f.abort)
	return f
}

// fail ends a test whose node has failed. It makes the other nodes leave, and ends the wait for a seed. If the test
// still waits for an event that will never come, fail ends the program.
func (f *testCluster) fail(name string, err error) {
	problem := fmt.Sprintf("node %s, which mayFail does not list, has failed: %v", name, err)
	f.t.Error(problem)
	f.abort()
	select {
	case f.seed <- "":
	default:
	}
	go func() {
		select {
		case <-f.t.Context().Done():
		case <-time.After(5 * time.Second):
			panic(f.t.Name() + ": " + problem)
		}
	}()
}

func (f *testCluster) config(name, join string, expect int) Config {
	c := Config{
		Task:   f.task,
		Gossip: cluster.Config{Name: name, Label: f.t.Name(), UpdateEvery: 20 * time.Millisecond, ProbeInterval: 100 * time.Millisecond},
		Dir:    filepath.Join(f.dir, name), Checkpoints: filepath.Join(f.dir, name, "checkpoints"),

		Settings: Settings{Threads: 2, Expect: expect, NoStandby: true},
	}
	if join != "" {
		c.Gossip.Join = []string{join}
	}
	return c
}

// start starts a node. The channel is closed when it has ended.
func (f *testCluster) start(ctx context.Context, c Config) (ended <-chan struct{}) {
	first := len(c.Gossip.Join) == 0
	c.Line = func(l report.Line) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if l.Ready != nil && first {
			f.seed <- l.Ready.Gossip
		}
		f.copied = f.copied || l.Progress != nil && strings.HasPrefix(l.Progress.Doing, "copying the model")
		if l.Event != nil {
			f.events = append(f.events, l.Event.Text)
		}
	}
	f.wg.Add(1)
	done := make(chan struct{})
	ctx, leave := context.WithCancel(ctx)
	context.AfterFunc(f.aborted, leave)
	go func() {
		defer f.wg.Done()
		defer close(done)
		r, err := Run(ctx, c)
		if err != nil && ctx.Err() == nil && !slices.Contains(f.mayFail, c.Gossip.Name) {
			f.fail(c.Gossip.Name, err)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.out[c.Gossip.Name] = outcome{r, err}
	}()
	return done
}

func (f *testCluster) reported(part string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Contains(strings.Join(f.events, "\n"), part)
}

// run runs nodes to their end, and returns the outcome of the first, which the others join.
func (f *testCluster) run(ctx context.Context, first Config, others ...Config) outcome {
	f.start(ctx, first)
	seed := <-f.seed
	for _, c := range others {
		c.Gossip.Join = []string{seed}
		f.start(ctx, c)
	}
	f.wg.Wait()
	return f.out[first.Gossip.Name]
}

// startWaiting starts node a, which waits for a second one until the test ends.
func (f *testCluster) startWaiting() (seed string) {
	c := f.config("a", "", 0)
	c.MinNodes = 2
	f.start(f.t.Context(), c)
	f.t.Cleanup(f.wg.Wait)
	return <-f.seed
}

// checkFinished checks that the named nodes, or all, have finished with a state.
func (f *testCluster) checkFinished(want string, names ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if names == nil {
		names = slices.Collect(maps.Keys(f.out))
	}
	for _, name := range names {
		if o := f.out[name]; o.err != nil || !o.Finished || o.StateSHA256 != want {
			f.t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
}

// recorded reports whether the journal of a node has a matching record.
func (f *testCluster) recorded(name string, match func(journal.Record) bool) bool {
	return slices.ContainsFunc(must(journal.Read(filepath.Join(f.dir, name, rundir.JournalName)))(f.t).Records, match)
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
	if _, err := Run(t.Context(), c); !errors.As(err, new(*replica.OtherRunError)) || !strings.Contains(err.Error(), "seed: 8 here, 7 there") {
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
		if _, err := Run(t.Context(), c); !errors.As(err, new(*replica.IncompatibleError)) || !strings.Contains(err.Error(), "seed: 8 here, 7 there") {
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
	if _, err := Run(t.Context(), grpc); err == nil || !strings.Contains(err.Error(), "cannot listen on "+taken) {
		t.Errorf("gRPC: %v", err)
	}
	if _, err := Run(t.Context(), gossip); err == nil || !strings.Contains(err.Error(), taken) {
		t.Errorf("gossip: %v", err)
	}
	if _, err := Run(t.Context(), f.config("a", "", 0)); !errors.As(err, new(*rundir.InUseError)) || !errors.As(err, new(*run.ConfigError)) {
		t.Errorf("run directory: %v", err)
	}
}
