//go:build unix

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
)

// fleet is one run: its processes and their directories.
type fleet struct {
	t     *testing.T
	job   job
	want  rig.Outcome // of one process alone; set by newRun
	dir   string      // has a directory for each node, the job file, and logs
	procs []*process  // of all nodes, in the order of their starts
}

// process is one process of a node.
type process struct {
	*rig.Process
	f       *fleet
	node    rig.Node // as it was given to start
	awaited bool     // the test has seen it end
}

// newFleet returns a fleet without nodes.
func newFleet(t *testing.T, j job) *fleet {
	t.Helper()
	dir, err := os.MkdirTemp("", "dlnode-"+j.name+"-")
	check(t, err)
	f := &fleet{t: t, job: j, dir: dir}
	t.Cleanup(f.clean)
	if j.file == "" {
		f.job.file = writeFile(t, dir, "job.yaml", j.yaml)
	}
	return f
}

// newRun is newFleet for a run that is finished, and then compared with one process alone.
func newRun(t *testing.T, j job) *fleet {
	t.Helper()
	f := newFleet(t, j)
	f.want = j.oracle(t)
	return f
}

func (f *fleet) brakeFile() brake.File { return brake.File(filepath.Join(f.dir, "brake")) }

// brake gives the test up to 15 s more before the run ends: its last steps are slow until finish or release is called.
// A test that does something to a run under way calls this before it starts the nodes.
func (f *fleet) brake() {
	f.t.Helper()
	last := f.want.Step
	check(f.t, f.brakeFile().Apply(f.dir, max(last*3/4, last-min(last, 100)), last))
}

// release lets the run end, once all running nodes have found it. A node that is given the addresses of nodes that have ended
// would wait for them.
func (f *fleet) release() {
	f.t.Helper()
	for _, p := range f.running() {
		p.await("a view, or the final state", func(o rig.Output) bool {
			_, inView := o.Event("view")
			return inView || o.Progress.World > 0 || o.Result != nil
		})
	}
	check(f.t, f.brakeFile().Release())
}

// clean kills the remaining processes and deletes the directory. If the test has failed, it prints the progress
// of each process and the ends of the logs instead.
func (f *fleet) clean() {
	if f.t.Failed() {
		for _, p := range f.procs {
			f.t.Logf("%s, running %v: %+v", p.ID, p.Running(), p.progress())
		}
	}
	f.killAll()
	if !f.t.Failed() && !*keep {
		check(f.t, os.RemoveAll(f.dir))
		return
	}
	f.t.Logf("kept: %s", f.dir)
	logs, _ := filepath.Glob(filepath.Join(f.dir, "*.log")) // the pattern is valid
	for _, log := range logs {
		f.t.Logf("%s:\n%s", log, rig.LastLines(log, 25))
	}
}

// killAll kills all running processes at once, and waits for their end.
func (f *fleet) killAll() {
	f.t.Helper()
	running := f.running()
	for _, p := range running {
		p.kill()
	}
	for _, p := range running {
		p.exit()
	}
}

// start starts a node that joins those that run.
func (f *fleet) start(id string, n rig.Node) *process {
	f.t.Helper()
	n.Join = nil
	for _, p := range f.running() {
		n.Join = append(n.Join, p.ready().Gossip)
	}
	return f.startApart(id, n)
}

// startApart starts a node that knows only the addresses in n. It has the fleet's job and the program under test, unless n names others.
func (f *fleet) startApart(id string, n rig.Node) *process {
	f.t.Helper()
	run := n
	run.Name, run.Dir, run.Program, run.Job = id, f.dir, cmp.Or(n.Program, program), cmp.Or(n.Job, f.job.file)
	run.Flags = append([]string{"--label", filepath.Base(f.dir)}, n.Flags...)
	run.Env = append(f.environment(), n.Env...)
	p := f.add(run.Start())
	p.node = n
	return p
}

func (f *fleet) environment() []string {
	cache := cmp.Or(f.job.cache, filepath.Join(f.dir, "cache"))
	return []string{"DLNODE_DATA=" + cache, brake.Variable + "=" + string(f.brakeFile())}
}

// add adds a process that was just started.
func (f *fleet) add(started *rig.Process, err error) *process {
	f.t.Helper()
	check(f.t, err)
	f.procs = append(f.procs, &process{Process: started, f: f})
	return f.procs[len(f.procs)-1]
}

// launch starts count nodes that wait for each other before the first step.
func (f *fleet) launch(count int, n rig.Node) []*process {
	f.t.Helper()
	return f.launchEach(slices.Repeat([]rig.Node{n}, count)...)
}

// launchEach is launch for nodes that differ. They are named node-1, node-2 and so on.
func (f *fleet) launchEach(nodes ...rig.Node) (all []*process) {
	f.t.Helper()
	for i, n := range nodes {
		n.Expect = len(nodes)
		all = append(all, f.start(fmt.Sprint("node-", i+1), n))
	}
	return all
}

// restart waits for the end of a process and starts its node again.
func (p *process) restart() *process {
	p.f.t.Helper()
	p.exit()
	n := p.node
	n.Expect = 0
	return p.f.start(p.ID, n)
}

// running returns the processes that have neither ended nor been killed.
func (f *fleet) running() (all []*process) {
	for _, p := range f.procs {
		if p.Running() {
			all = append(all, p)
		}
	}
	return all
}

// reach waits until a running node has completed a step.
func (f *fleet) reach(step uint64) {
	f.t.Helper()
	f.until(fmt.Sprint("step ", step), func() bool { return f.step() >= step })
}

// step returns the last step that a running node reported.
func (f *fleet) step() (most uint64) {
	for _, p := range f.running() {
		most = max(most, p.progress().Step)
	}
	return most
}

// until waits for a condition while nodes run.
func (f *fleet) until(what string, holds func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(*timeout); !holds(); time.Sleep(2 * time.Millisecond) {
		if n := len(f.running()); n == 0 || time.Now().After(deadline) {
			f.t.Fatalf("waiting for %s in vain; %d nodes run", what, n)
		}
	}
}

// progress returns the last progress that the process printed.
func (p *process) progress() train.Progress { return p.Output().Progress }

// await waits until a condition on the output of the process holds.
func (p *process) await(what string, holds func(rig.Output) bool) {
	p.f.t.Helper()
	ctx, cancel := context.WithTimeout(p.f.t.Context(), *timeout)
	defer cancel()
	if err := p.Await(ctx, holds); err != nil {
		p.f.t.Fatalf("waiting for %s: %v", what, err)
	}
}

// ready waits until the process listens.
func (p *process) ready() *train.Ready {
	p.f.t.Helper()
	p.await("its ready line", func(o rig.Output) bool { return o.Ready != nil })
	return p.Output().Ready
}

// awaitWorld waits until the process trains in a view of n nodes.
func (p *process) awaitWorld(n int) {
	p.f.t.Helper()
	p.await(fmt.Sprintf("a view of %d nodes", n), func(o rig.Output) bool { return o.Progress.World == n && o.Progress.Step > 0 })
}

// log returns what the node's processes have written to standard error.
func (p *process) log() string { return readFile(p.f.t, filepath.Join(p.f.dir, p.ID+".log")) }

// event waits for the first event of a kind.
func (p *process) event(kind string) (found train.Event) {
	p.f.t.Helper()
	p.await("event "+kind, func(o rig.Output) (ok bool) {
		found, ok = o.Event(kind)
		return ok
	})
	return found
}

// kill sends SIGKILL and returns the time at which it did.
func (p *process) kill() time.Time {
	p.f.t.Helper()
	at, err := p.Kill()
	check(p.f.t, err)
	return at
}

func (p *process) signal(s syscall.Signal) {
	p.f.t.Helper()
	check(p.f.t, p.Signal(s))
}

// exit waits until the process has ended and returns its exit code.
func (p *process) exit() int {
	p.f.t.Helper()
	select {
	case <-p.Done():
	case <-time.After(*timeout):
		p.f.t.Fatalf("%s does not end", p.ID)
	}
	p.awaited = true
	return p.ExitCode()
}

// outcome waits for the process to end with a final state.
func (p *process) outcome() rig.Outcome {
	p.f.t.Helper()
	code, result := p.exit(), p.Output().Result
	if p.Err() != nil || result == nil {
		p.f.t.Fatalf("%s ended with %d (%v), result %+v", p.ID, code, p.Err(), result)
	}
	return rig.OutcomeOf(*result)
}

// finish waits for the process to end with the outcome of one process alone.
func (p *process) finish() {
	p.f.t.Helper()
	if got := p.outcome(); got != p.f.want {
		p.f.t.Errorf("%s: %+v\none process alone: %+v", p.ID, got, p.f.want)
	}
}

// finish finishes all processes that were not killed and not seen to end.
func (f *fleet) finish() {
	f.t.Helper()
	f.release()
	nodes := slices.DeleteFunc(slices.Clone(f.procs), func(p *process) bool { return p.awaited || !p.Killed().IsZero() })
	for _, p := range nodes {
		p.finish()
	}
	if len(nodes) == 0 {
		f.t.Error("no node runs")
	}
}

// timeline reads the journals of all nodes.
func (f *fleet) timeline() *journal.Timeline {
	f.t.Helper()
	t, err := journal.ReadTimeline(f.dir)
	check(f.t, err)
	return t
}

// audit checks the journals of a finished run.
func (f *fleet) audit() *journal.Timeline {
	f.t.Helper()
	return f.auditWith(rig.Check)
}

func (f *fleet) auditWith(problems func(*journal.Timeline, rig.Run) []string) *journal.Timeline {
	f.t.Helper()
	t := f.timeline()
	for _, problem := range problems(t, rig.Run{Versions: f.want.Transition, Microbatches: f.job.micro, Samples: f.job.samples}) {
		f.t.Error(problem)
	}
	return t
}
