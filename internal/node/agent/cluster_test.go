package agent

import (
	"context"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/watchdog"
	"github.com/dlnode/dlnode/train/report"
)

// testCluster runs nodes in this process, with real sockets.
type testCluster struct {
	t    *testing.T
	task *step.Task
	dir  string
	seed chan string // receives the gossip address of a node that joins no other
	wg   sync.WaitGroup

	mayFail []string // names of the nodes that the test expects to end with an error
	dog     *watchdog.Watchdog
	changed notify.Broadcast // a node has reported a line or its status, or has ended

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
	f.dog = watchdog.Start(t)
	t.Cleanup(f.wg.Wait) // the nodes leave when the test ends
	return f
}

// config configures a node that waits for expect nodes, and for a minute for a silent one. Dozens of nodes share
// this process, so on a busy machine each can be silent for seconds. Package sim tests the real timeouts, on a clock
// that it controls.
func (f *testCluster) config(name, join string, expect int) Config {
	c := Config{
		Task:   f.task,
		Gossip: cluster.Config{Name: name, Label: f.t.Name(), UpdateEvery: 20 * time.Millisecond},
		Dir:    filepath.Join(f.dir, name), Checkpoints: filepath.Join(f.dir, name, "checkpoints"),

		Settings: Settings{Threads: 2, Expect: expect, NoStandby: true},
		patience: busy,
	}
	c.Gossip.ProbeInterval = 200 * time.Millisecond
	c.Gossip.SuspicionMult = int(busy / c.Gossip.ProbeInterval)
	c.Gossip.StreamTimeout = busy
	if expect > 1 {
		c.ExpectFor = time.Hour
	}
	if join != "" {
		c.Gossip.Join = []string{join}
	}
	return c
}

// runHere is Run under the watchdog.
func (f *testCluster) runHere(ctx context.Context, c Config) (report.Result, error) {
	name, line, status := c.Gossip.Name, c.Line, c.Status
	c.Line = func(l report.Line) {
		f.dog.Line(name, l)
		if line != nil {
			line(l)
		}
		f.changed.Send()
	}
	c.Status = func(s *report.Status) {
		f.dog.Status(name, s)
		if status != nil {
			status(s)
		}
		f.changed.Send()
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	defer context.AfterFunc(f.dog.Context(), leave)()
	f.dog.Starting(name)
	return Run(ctx, c)
}

// start starts a node. The channel is closed when it has ended.
func (f *testCluster) start(ctx context.Context, c Config) (ended <-chan struct{}) {
	var announce sync.Once
	first := len(c.Gossip.Join) == 0
	c.Line = func(l report.Line) {
		if l.Ready != nil && first {
			announce.Do(func() { f.seed <- l.Ready.Gossip })
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.copied = f.copied || l.Progress != nil && strings.HasPrefix(l.Progress.Doing, "copying the model")
		if l.Event != nil {
			f.events = append(f.events, l.Event.Text)
		}
	}
	done := make(chan struct{})
	f.wg.Go(func() {
		defer close(done)
		defer f.changed.Send()
		r, err := f.runHere(ctx, c)
		toldToLeave := ctx.Err() != nil || f.dog.Context().Err() != nil
		if err != nil && !toldToLeave && !slices.Contains(f.mayFail, c.Gossip.Name) {
			f.dog.Fail("node %s, which mayFail does not list, has failed: %v", c.Gossip.Name, err)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.out[c.Gossip.Name] = outcome{r, err}
	})
	return done
}

// awaitSeed returns the gossip address of the node that was started last without a node to join.
func (f *testCluster) awaitSeed() string {
	f.t.Helper()
	f.until("the address of the first node", func() bool { return len(f.seed) > 0 })
	return <-f.seed
}

// until waits for a condition that only a line, the status or the end of a node can fulfil.
func (f *testCluster) until(what string, holds func() bool) {
	f.t.Helper()
	for changed := f.changed.Next(); !holds(); changed = f.changed.Next() {
		f.dog.Await(what, changed)
	}
}

// slowUntil returns a brake that keeps a run from ending before a condition holds. Each step takes longer than the one
// before, up to a second. The steps do not stop, since a node can join only between two of them.
func slowUntil(holds func() bool) brake.Wait {
	return func(ctx context.Context, completed uint64) {
		if !holds() {
			seconds := min(0.005*math.Pow(1.02, float64(completed)), 1)
			notify.Wait(ctx, nil, time.Duration(seconds*float64(time.Second)))
		}
	}
}

func (f *testCluster) reported(part string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Contains(strings.Join(f.events, "\n"), part)
}

// run runs nodes to their end, and returns the outcome of the first, which the others join.
func (f *testCluster) run(ctx context.Context, first Config, others ...Config) outcome {
	f.start(ctx, first)
	seed := f.awaitSeed()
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
	return f.awaitSeed()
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
			f.t.Errorf("%s: finished %v, state %s, error %v; want state %s",
				name, o.Finished, o.StateSHA256, o.err, want)
		}
	}
}

// recorded reports whether the journal of a node has a matching record.
func (f *testCluster) recorded(name string, match func(journal.Record) bool) bool {
	return slices.ContainsFunc(must(journal.Read(filepath.Join(f.dir, name, rundir.JournalName)))(f.t).Records, match)
}
