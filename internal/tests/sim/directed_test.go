package sim

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// A directed schedule creates one situation that random schedules (TestSeeds) rarely reach. Its first phase is a script:
// a function that starts nodes, waits for a state of the cluster, injects a fault, and fails if the situation did not
// arise. The hook (hook.go) lets it act at an exact event. All checks apply, as in every schedule.

var traceLines = flag.Int("lines", 60, "how many of the last events a failed directed schedule prints")

// quietOptions describes a cluster whose only faults are those that the script injects. Its segments are large, which
// saves frames; the random schedules have small ones.
func quietOptions(seed uint64, w *Workload, nodes int) Options {
	return Options{
		Seed: seed, Workload: w, Nodes: nodes, Compute: 20 * time.Millisecond, Faults: LatencyOnly(),
		SegmentBytes: 4096, FormBound: time.Minute, EndBound: 2 * time.Minute,
	}
}

// mustRun runs a directed schedule with tracing. If a check fails, the test fails and prints the last events.
func mustRun(t testing.TB, o Options, script func(*Cluster)) *Result {
	t.Helper()
	o.Trace = true
	r := runScript(o, script)
	if r.Failure != nil {
		exitIfFound(r)
		t.Fatalf("%v\n%s", r.Failure, tail(r.Trace, *traceLines))
	}
	return r
}

// mustStop runs the first phase of a directed schedule until all nodes have exited. It is for runs that stop early.
func mustStop(t testing.TB, o Options, script func(*Cluster)) *Cluster {
	t.Helper()
	o.Trace = true
	c := newCluster(o)
	f := c.catch(func() {
		script(c)
		c.await(10*time.Minute, "the exit of all nodes", c.allExited)
	})
	if f != nil {
		t.Fatalf("%v\n%s", f, tail(c.trace.lines, *traceLines))
	}
	return c
}

// errorTexts returns the distinct errors with which the nodes have exited. Every node must have one.
func (c *Cluster) errorTexts(t testing.TB) (texts []string) {
	t.Helper()
	for _, p := range c.processes {
		if p.exit == nil || p.exit.Err == nil {
			t.Fatalf("%s exited without an error: %+v", p.name(), p.exit)
		}
		if text := p.exit.Err.Error(); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return texts
}

// finishedNodes counts the nodes that have exited with the final state.
func (c *Cluster) finishedNodes() (n int) {
	for _, p := range c.processes {
		if p.exit != nil && p.exit.Finished {
			n++
		}
	}
	return n
}

// count returns how many events of a trace contain a text.
func count(trace []string, text string) (n int) {
	for _, line := range trace {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// forSeeds runs a test in parallel with n seeds in long tests, and otherwise with an eighth of them.
func forSeeds(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	t.Helper()
	t.Parallel()
	for s := range uint64(longtest.Or((n+7)/8, n)) {
		t.Run(fmt.Sprintf("seed=%d", s), func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

// Workloads in addition to those of the random schedules.
var (
	shortWorkload  = sharedWorkload(plain, func(j *job.Job) { j.Name, j.Epochs = "short", 2 }) // for hundreds of schedules
	mediumWorkload = sharedWorkload(plain, func(j *job.Job) { j.Name, j.Epochs = "medium", 30 })
	longWorkload   = sharedWorkload(plain, lasting("long", 550)) // for schedules of minutes
	// wideWorkload has a state that is far larger than the headers of its log entries, as real models have.
	wideWorkload = sharedWorkload(plain, lasting("wide", 300), func(j *job.Job) {
		j.Model = []job.Section{nn.NewDense(200, "relu"), nn.NewDense(4, "softmax")}
	})
)

// lasting gives a plain job a number of steps. It has few epochs and checkpoints, since each checkpoint encodes the history of all epochs.
func lasting(name string, steps int) func(*job.Job) {
	return func(j *job.Job) {
		const perEpoch = 50
		j.Name, j.Epochs, j.Checkpoint.EverySteps = name, steps/perEpoch, 20
		j.Data.(*dataset.Synthetic).Samples = perEpoch * j.Batch.Global
	}
}

// sharedWorkload returns a function that builds a workload once.
func sharedWorkload(describe ...func(*job.Job)) func(testing.TB) *Workload {
	once := sync.OnceValues(func() (*Workload, error) {
		w, err := newWorkload(describe...)
		if err != nil {
			return nil, err
		}
		return w, w.trainAlone()
	})
	return func(t testing.TB) *Workload {
		t.Helper()
		w, err := once()
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
}

// trainAlone trains the workload in one process outside the simulator: every cluster must finish with that state.
func (w *Workload) trainAlone() error {
	fit, err := step.Fit(context.Background(), w.Task, 1, nil)
	if err == nil {
		w.Want = fit.State
	}
	return err
}

func workloadNamed(t testing.TB, name string) *Workload {
	t.Helper()
	for _, w := range workloads(t) {
		if w.Name == name {
			return w
		}
	}
	t.Fatalf("no workload %s", name)
	return nil
}

// --- script commands ---

// failf ends the schedule: the situation did not arise, or the nodes misbehaved in it.
func (c *Cluster) failf(format string, args ...any) { c.checks.fail("script", format, args...) }

// await runs the cluster until a condition holds. It fails if that takes longer than bound.
func (c *Cluster) await(bound time.Duration, what string, holds func() bool) {
	if !c.until(bound, holds) {
		c.failf("timed out after %s waiting for: %s; %s", bound, what, c.status())
	}
}

// observe adds a function that sees every event and effect of hook.go.
func (c *Cluster) observe(observe func(p *process, e any)) {
	before := c.hook
	c.hook = func(p *process, e any) {
		if before != nil {
			before(p, e)
		}
		observe(p, e)
	}
}

// begin starts the nodes and waits until they have committed some versions in one view.
func (c *Cluster) begin(versions uint64) {
	c.startNodes()
	c.awaitView(c.opt.Nodes)
	c.advance(versions)
}

// awaitView waits until n nodes run and one view has them all.
func (c *Cluster) awaitView(n int) {
	c.await(30*time.Second, fmt.Sprintf("one view of %d nodes", n), func() bool { return len(c.running()) == n && c.inOneView() })
}

// advance waits for some more versions, awaitVersion for a specific one.
func (c *Cluster) advance(versions uint64) { c.awaitVersion(c.maxVersion() + versions) }

func (c *Cluster) awaitVersion(v uint64) {
	c.await(time.Minute, fmt.Sprintf("version %d", v), func() bool { return c.maxVersion() >= v })
}

// maxVersion is the greatest version that any node has reached.
func (c *Cluster) maxVersion() (v uint64) {
	for _, p := range c.processes {
		v = max(v, p.version)
	}
	return v
}

// measureProgress runs the cluster for some time. It returns how many versions were completed, and the longest time
// without one.
func (c *Cluster) measureProgress(d time.Duration) (done uint64, longest time.Duration) {
	start, at, since := c.maxVersion(), c.maxVersion(), c.now
	end := c.now + d
	c.until(d, func() bool {
		if v := c.maxVersion(); v > at {
			at, longest, since = v, max(longest, c.now-since), c.now
		}
		return c.now >= end
	})
	return at - start, max(longest, c.now-since)
}

// neighbor returns the node that is some ranks after p in its view.
func (c *Cluster) neighbor(p *process, ranks int) *process {
	v, rank := p.host.Node().View()
	return c.process(v.Members[(rank+ranks+v.World())%v.World()].ID)
}

// pipeTo returns the pipe to a member of the view.
func (g *group) pipeTo(p *process) *pipe {
	_, rank := p.host.Node().View()
	return g.pipes[rank]
}

// isolate partitions the network between some nodes and the others.
func (c *Cluster) isolate(side ...string) {
	c.cutFor(time.Hour, fmt.Sprintf("%v are cut off", side), func(src, dst string) bool { return slices.Contains(side, src) != slices.Contains(side, dst) })
}

// startAll starts every node that is not running.
func (c *Cluster) startAll() {
	for _, id := range c.ids() {
		if c.process(id) == nil {
			c.start(id, 0)
		}
	}
}

// killAll kills all running nodes but one, which may be nil.
func (c *Cluster) killAll(but *process) {
	for _, p := range c.running() {
		if p != but {
			p.kill(killed)
		}
	}
}

// inView reports whether a process is in a view.
func (p *process) inView() bool { return p.view() != nil }

// proposedView returns the view that a message proposes.
func proposedView(m view.Msg) (generation uint64, name view.Name, ok bool) {
	switch {
	case m.Propose != nil:
		return m.Propose.Generation, m.Propose.Name(), true
	case m.Change != nil:
		return m.Change.Generation, m.Change.View, true
	}
	return 0, view.Name{}, false
}
