package train_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/internal/testutil/watchdog"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

func smallConfig(t *testing.T) train.Config {
	t.Helper()
	j, err := job.Parse("small.yaml", []byte(`data: {synthetic: {samples: 64, test_samples: 8, features: 4, classes: 2}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 16, microbatch: 4}
epochs: 2
`))
	if err != nil {
		t.Fatal(err)
	}
	return train.Config{Job: j, Dir: t.TempDir(), Threads: 1}
}

func run(t *testing.T, cfg train.Config) train.Result {
	t.Helper()
	r, err := train.Run(t.Context(), cfg)
	if err != nil || !r.Finished || r.Snapshot() == nil {
		t.Fatalf("finished: %v, error: %v", r.Finished, err)
	}
	return r
}

// counting counts the samples that are read.
type counting struct {
	dataset.Dataset
	reads atomic.Int64
}

func (c *counting) Read(i int, x, y []float32) (uint64, error) {
	c.reads.Add(1)
	return c.Dataset.Read(i, x, y)
}

func TestObserversAreCalledInOrderWithTheTaskOfTheProgram(t *testing.T) {
	cfg := smallConfig(t)
	want := run(t, cfg).ModelSHA256
	samples, test, err := train.OpenData(t.Context(), cfg.Job, dataset.Env{})
	if err != nil {
		t.Fatal(err)
	}
	task, err := train.NewTask(cfg.Job, samples, test)
	if err != nil {
		t.Fatal(err)
	}
	wrapper := &counting{Dataset: task.Train}
	task.Train = wrapper
	for _, gradients := range []bool{false, true} {
		var calls []string
		hook := func(name string) func(train.EpochState) {
			return func(e train.EpochState) {
				calls = append(calls, name)
				if has := e.Tensors()[0].Gradient != nil; has != gradients || e.Task != task {
					t.Errorf("%s: gradients: %v, want %v; the program's task: %v", name, has, gradients, e.Task == task)
				}
			}
		}
		dir := t.TempDir()
		got := run(t, train.Config{
			Task: task, Dir: dir, Checkpoints: filepath.Join(dir, "checkpoints"), Gossip: cluster.Config{Name: "a"},
			Epoch: hook("config"), WithoutGradient: true, Observers: []train.Observer{{Epoch: hook("a")}, {}, {Epoch: hook("b"), Gradients: gradients}},
		})
		if !slices.Equal(calls, strings.Fields("config a b config a b")) || got.ModelSHA256 != want {
			t.Errorf("calls %v, model %s, want %s", calls, got.ModelSHA256, want)
		}
	}
	if wrapper.reads.Load() == 0 {
		t.Error("the dataset that replaces Task.Train was not read")
	}
}

func TestARunKeepsItsNumericsVersionAndItsFork(t *testing.T) {
	old := smallConfig(t)
	old.Job.Resume(2)
	want := run(t, old)
	cfg := smallConfig(t)
	cfg.Dir = old.Dir
	version := cfg.Job.Numerics
	if got := run(t, cfg); got.StateSHA256 != want.StateSHA256 || cfg.Job.Numerics != version {
		t.Errorf("state %s, want %s; the job has numerics %d, want %d", got.StateSHA256, want.StateSHA256, cfg.Job.Numerics, version)
	}

	fork := smallConfig(t)
	fork.Fork = old.Dir
	forked := run(t, fork)
	fork.Fork = ""
	if got := run(t, fork); got.ModelSHA256 != forked.ModelSHA256 || got.ModelSHA256 == run(t, smallConfig(t)).ModelSHA256 {
		t.Error("the fork did not resume, or started from scratch")
	}

	cfg.Job.Seed++
	if _, err := train.Run(t.Context(), cfg); !errors.As(err, new(*train.OtherTrajectoryError)) {
		t.Errorf("another job in the same directory: %v", err)
	}
}

// watched returns the observers through which a watchdog follows a node.
func watched(dog *watchdog.Watchdog, name string) []train.Observer {
	return []train.Observer{{
		Line:   func(l train.Line) { dog.Line(name, l) },
		Status: func(s *train.Status) { dog.Status(name, s) },
	}}
}

func TestANodeWithoutDataAndWithATakenNameJoins(t *testing.T) {
	first, second := smallConfig(t), smallConfig(t)
	addr, done := make(chan string, 1), make(chan error)
	first.Expect, first.ExpectFor, first.NoStandby, second.NoStandby = 2, time.Hour, true, true
	dog := watchdog.Start(t)
	first.Observers, second.Observers = watched(dog, "first"), watched(dog, "second")
	first.Line = func(l train.Line) {
		if l.Ready != nil {
			addr <- l.Ready.Gossip
		}
	}
	var want train.Result
	go func() {
		var err error
		want, err = train.Run(dog.Context(), first)
		done <- err
	}()
	select {
	case a := <-addr:
		second.Gossip.Join, second.DataFromPeers = []string{a}, true
	case err := <-done:
		t.Fatal(err)
	}
	got, err := train.Run(dog.Context(), second)
	if err != nil {
		dog.Fail("the second node has failed: %v", err)
	}
	if err := <-done; err != nil || !got.Finished || got.ModelSHA256 != want.ModelSHA256 || got.Node != want.Node+"-2" {
		t.Errorf("%s has model %s, %s has %s (%v)", got.Node, got.ModelSHA256, want.Node, want.ModelSHA256, err)
	}
}

func TestGOMAXPROCSChangesOnlyOnRequest(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	for reserve, want := range map[bool]int{false: before, true: before + 1} {
		cfg, during := smallConfig(t), 0
		cfg.Threads, cfg.ReserveProc = 0, reserve
		cfg.Epoch = func(train.EpochState) { during = runtime.GOMAXPROCS(0) }
		run(t, cfg)
		if after := runtime.GOMAXPROCS(0); during != want || after != before {
			t.Errorf("ReserveProc %v: GOMAXPROCS is %d, %d during the run, and then %d", reserve, before, during, after)
		}
	}
}

func TestInvalidConfigsAreRejected(t *testing.T) {
	for want, change := range map[string]func(*train.Config){
		"exactly one of":  func(c *train.Config) { c.FromPeers = &train.FromPeers{} },
		"want auto, ring": func(c *train.Config) { c.AllReduce = 99 },
		"set Dir":         func(c *train.Config) { c.Dir = "" },
		"set Mirror":      func(c *train.Config) { c.Job.Checkpoint.Dir = "s3://bucket/run" },
	} {
		cfg := smallConfig(t)
		change(&cfg)
		if _, err := train.Run(t.Context(), cfg); !errors.As(err, new(*train.ConfigError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want a ConfigError with %q", err, want)
		}
	}
}

func TestAPanicInAnObserverEndsOnlyThatObserver(t *testing.T) {
	cfg, log := smallConfig(t), &testlog.Text{}
	var last train.Line
	cfg.Log = slog.New(slog.NewTextHandler(log, nil))
	cfg.Observers = []train.Observer{
		{Task: func(*train.Task) { panic("task") }, Line: func(train.Line) { panic("line") }, Status: func(*train.Status) { panic("status") }},
		{Line: func(l train.Line) { last = l }},
	}
	run(t, cfg)
	if n := strings.Count(log.String(), "an observer panicked"); n != 3 || last.Result == nil {
		t.Errorf("%d panics were logged, want 3; the last line is %+v", n, last)
	}
}

func TestATaskDescribesItsJob(t *testing.T) {
	j := smallConfig(t).Job
	samples, test, err := train.OpenData(t.Context(), j, dataset.Env{})
	if err != nil {
		t.Fatal(err)
	}
	task, err := train.NewTask(j, samples, test)
	if err != nil {
		t.Fatal(err)
	}
	if task.StepsPerEpoch() != 4 || task.TotalSteps() != 8 {
		t.Errorf("%d steps per epoch and %d in all, want 4 and 8", task.StepsPerEpoch(), task.TotalSteps())
	}
	if got := task.Scalars(); !slices.Equal(got, []string{"loss"}) || task.LacksWeights() {
		t.Errorf("scalars %q, lacks weights: %v; want only the loss, and false", got, task.LacksWeights())
	}
	if _, err := task.LoadWeights(filepath.Join(t.TempDir(), "missing.safetensors")); err == nil || !strings.Contains(err.Error(), "missing.safetensors") {
		t.Errorf("got %v, want an error that names the missing file", err)
	}
}

func TestAProgramThatOpensATableResumesARunWithItsOwnSplit(t *testing.T) {
	dir := t.TempDir()
	for _, cache := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(cache, dir)
	}
	table := filepath.Join(dir, "t.csv")
	if err := os.WriteFile(table, []byte("x,y\n1.5,2\n2.5,5\n3.5,6\n4.5,9\n5.5,11\n6.5,12\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	var states []string
	for _, version := range []string{"numerics: 5", ""} {
		j, err := job.Parse("job.yaml", fmt.Appendf(nil, "data: {csv: {path: %q, target: y}}\nmodel: [dense: {units: 1}]\nloss: mse\n%s", table, version))
		if err != nil {
			t.Fatal(err)
		}
		data, _, err := train.OpenData(t.Context(), j, dataset.Env{})
		if err != nil {
			t.Fatal(err)
		}
		defer dataset.Close(data)
		task, err := train.NewTask(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		cfg := train.Config{Task: task, Dir: dir, Checkpoints: filepath.Join(dir, "checkpoints"), Gossip: cluster.Config{Name: "a"}}
		states = append(states, run(t, cfg).StateSHA256)
	}
	if states[0] != states[1] {
		t.Errorf("the states differ: %v", states)
	}
}
