package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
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
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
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

	mu     sync.Mutex
	out    map[string]outcome // by name of the node
	events []string           // texts
}

type outcome struct {
	report.Result
	err error
}

func newCluster(t *testing.T, task *step.Task) *testCluster {
	return &testCluster{t: t, task: task, dir: t.TempDir(), out: map[string]outcome{}, seed: make(chan string, 1)}
}

func (f *testCluster) config(name, join string, expect int) Config {
	c := Config{
		Task:   f.task,
		Gossip: cluster.Config{Name: name, Label: f.t.Name(), UpdateEvery: 20 * time.Millisecond, ProbeInterval: 100 * time.Millisecond},
		Dir:    filepath.Join(f.dir, name), Checkpoints: filepath.Join(f.dir, name, "checkpoints"), Threads: 2, Expect: expect, NoStandby: true,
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
		if l.Event != nil {
			f.events = append(f.events, l.Event.Text)
		}
	}
	f.wg.Add(1)
	done := make(chan struct{})
	go func() {
		defer f.wg.Done()
		defer close(done)
		r, err := Run(ctx, c)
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

// fitted returns the digest of the state that one process alone ends with.
func fitted(t *testing.T, task *step.Task) string {
	fit, err := step.Fit(context.Background(), task, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(fit.State[:])
}

func TestThreeNodesEndWithTheStateOfOne(t *testing.T) {
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 3))
	seed := <-f.seed
	f.start(context.Background(), f.config("b", seed, 3))
	f.start(context.Background(), f.config("c", seed, 3))
	f.wg.Wait()
	for name, o := range f.out {
		if o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
	if !f.reported("3 nodes (a, b, c)") {
		t.Errorf("the three never trained together: %q", f.events)
	}
}

// Machines without the checkpoint of a fork get its starting state from the others. The first of two that have not started is by
// its name the senior one, which must not make the fork give way.
func TestANodeWithoutTheCheckpointJoinsAFork(t *testing.T) {
	plain := smallTask(t)
	from := plain.Start()
	from.Params()[0]++
	fork, err := plain.WithStart(step.Snapshot(plain, from))
	if err != nil {
		t.Fatal(err)
	}
	want := fitted(t, fork)
	f := newCluster(t, plain)
	b := f.config("b", "", 3)
	b.Task = fork
	f.start(context.Background(), b)
	seed := <-f.seed
	f.start(context.Background(), f.config("a", seed, 3))
	f.start(context.Background(), f.fromPeers("c", seed, 3, plain.Job))
	f.wg.Wait()
	for name, o := range f.out {
		if o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
	if !f.reported("3 nodes (a, b, c)") {
		t.Errorf("the three never trained together: %q", f.events)
	}
	j, err := journal.Read(filepath.Join(f.dir, "a", journal.FileName))
	if err != nil {
		t.Fatal(err)
	}
	run := hex.EncodeToString(plain.Trajectory[:])
	if !slices.ContainsFunc(j.Records, func(r journal.Record) bool { return r.Kind == "fork" && r.Run == run }) {
		t.Error("the journal of a does not join its two starts to one run")
	}
}

func TestNodeThatLeftResumesFromItsCheckpoint(t *testing.T) {
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	ctx, leave := context.WithCancel(context.Background())
	leave() // so it makes one step at most
	f.start(ctx, f.config("a", "", 0))
	f.wg.Wait()
	<-f.seed
	if o := f.out["a"]; o.err != nil || o.Finished {
		t.Fatalf("left with %+v", o)
	}
	f.start(context.Background(), f.config("a", "", 0))
	f.wg.Wait()
	if o := f.out["a"]; o.err != nil || !o.Finished || o.StateSHA256 != want {
		t.Errorf("resumed: %+v, want state %s", o, want)
	}
	f.start(context.Background(), f.config("a", "", 0))
	<-f.seed
	f.wg.Wait()
	if o := f.out["a"]; o.err != nil || o.StateSHA256 != want {
		t.Errorf("a finished run directory: %+v, want an end without error and state %s", o, want)
	}
}

func TestDirectoryOfAnotherRunIsRejected(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 0))
	f.wg.Wait()
	<-f.seed
	j := *task.Job
	j.Seed++
	other, err := step.NewTask(&j, task.Train, task.Test)
	if err != nil {
		t.Fatal(err)
	}
	c := f.config("a", "", 0)
	c.Task = other
	_, err = Run(context.Background(), c)
	var e *replica.OtherRunError
	if !errors.As(err, &e) || !strings.Contains(err.Error(), "seed: 8 here, 7 there") {
		t.Errorf("got %v", err)
	}
}

func TestNodeWithAnotherJobLearnsTheDifference(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	long, leave := context.WithCancel(context.Background())
	c := f.config("a", "", 0)
	c.MinNodes = 2 // so it waits and stays
	f.start(long, c)
	seed := <-f.seed
	j := *task.Job
	j.Epochs++
	other, err := step.NewTask(&j, task.Train, task.Test)
	if err != nil {
		t.Fatal(err)
	}
	c = f.config("b", seed, 0)
	c.Task = other
	_, err = Run(context.Background(), c)
	var e *replica.IncompatibleError
	if !errors.As(err, &e) || !strings.Contains(err.Error(), fmt.Sprintf("epochs: %d here, %d there", j.Epochs, task.Job.Epochs)) {
		t.Errorf("got %v", err)
	}
	leave()
	f.wg.Wait()
}

func TestPortInUseIsInTheError(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	long, leave := context.WithCancel(context.Background())
	defer f.wg.Wait()
	defer leave()
	c := f.config("a", "", 0)
	c.MinNodes = 2
	f.start(long, c)
	taken := <-f.seed
	c = f.config("b", "", 0)
	c.GRPC = taken
	if _, err := Run(context.Background(), c); err == nil || !strings.Contains(err.Error(), "cannot listen on "+taken) {
		t.Errorf("gRPC: %v", err)
	}
	c = f.config("b", "", 0)
	c.Gossip.Bind = taken
	if _, err := Run(context.Background(), c); err == nil || !strings.Contains(err.Error(), taken) {
		t.Errorf("gossip: %v", err)
	}
}

func TestCorruptCheckpointIsSkipped(t *testing.T) {
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 0))
	f.wg.Wait()
	<-f.seed
	newest := f.out["a"].Checkpoint
	if err := os.Truncate(filepath.Join(newest, "model.safetensors"), 10); err != nil {
		t.Fatal(err)
	}
	f.start(context.Background(), f.config("a", "", 0))
	f.wg.Wait()
	<-f.seed
	if o := f.out["a"]; o.err != nil || o.StateSHA256 != want {
		t.Errorf("%+v, want state %s", o, want)
	}
	b, err := os.ReadFile(filepath.Join(f.dir, "a", "journal.jsonl"))
	if err != nil || !strings.Contains(string(b), `"kind":"damaged"`) {
		t.Errorf("the journal has no event about the corrupt checkpoint: %v", err)
	}
}

func TestTheResultHasTheState(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 0))
	<-f.seed
	f.wg.Wait()
	o := f.out["a"]
	if o.err != nil || o.Snapshot() == nil {
		t.Fatalf("%v, snapshot %v", o.err, o.Snapshot())
	}
	if got := checkpoint.Digest(o.Snapshot()); hex.EncodeToString(got[:]) != o.StateSHA256 {
		t.Errorf("the snapshot is of state %x, want %s", got, o.StateSHA256)
	}
}
