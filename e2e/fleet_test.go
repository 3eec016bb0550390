//go:build unix

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train"
)

// fleet is one run: its processes and their directories.
type fleet struct {
	t     *testing.T
	job   job
	dir   string // has a directory for each node, the job file, and logs
	label string
	procs []*process // of all nodes, in the order of their starts
}

// options say how to start a node.
type options struct {
	expect      int
	threads     int      // 0: 1
	gomaxprocs  int      // 0: the default
	cpu         string   // kernels to use; "": the best
	through     []string // command that starts the program, with the program; nil: the program alone
	checkpoints string   // "": the node's own
	more        []string // further flags
	job         string   // the job file; "": the fleet's
	cache       string   // of data sets; "": the tests' own
	alone       bool     // joins no other node
	env         []string // further environment variables
}

// process is one process of a node.
type process struct {
	*proc.Process
	f   *fleet
	cpu string // its kernels; "": the best

	awaited bool // the test has seen it end
}

func newFleet(t *testing.T, j job) *fleet {
	t.Helper()
	dir, err := os.MkdirTemp("", "dlnode-"+j.name+"-")
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{t: t, job: j, dir: dir, label: filepath.Base(dir)}
	t.Cleanup(f.clean)
	if j.file == "" {
		if err := os.WriteFile(f.jobFile(), []byte(j.yaml), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func (f *fleet) jobFile() string          { return cmp.Or(f.job.file, filepath.Join(f.dir, "job.yaml")) }
func (f *fleet) nodeDir(id string) string { return filepath.Join(f.dir, id) }

func (f *fleet) brakeFile() brake.File { return brake.File(filepath.Join(f.dir, "brake")) }

// brake gives the test up to 15 s more before the run ends: its last steps are slow until finish or release is called.
// A test that does something to a run under way calls this before it starts the nodes.
func (f *fleet) brake(want outcome) {
	f.t.Helper()
	if err := f.brakeFile().Apply(f.dir, max(want.step*3/4, want.step-min(want.step, 100)), want.step); err != nil {
		f.t.Fatal(err)
	}
}

// release lets the run end, once all running nodes have found it. A node that is given the addresses of nodes that have ended
// would wait for them.
func (f *fleet) release() {
	f.t.Helper()
	for _, p := range f.running() {
		p.await("a view, or the final state", func(o proc.Output) bool {
			_, inView := o.Event("view")
			return inView || o.Progress.World > 0 || o.Result != nil
		})
	}
	if err := f.brakeFile().Release(); err != nil {
		f.t.Fatal(err)
	}
}

// clean kills the remaining processes and deletes the directory, unless the test failed.
func (f *fleet) clean() {
	for _, p := range f.running() {
		p.kill()
		<-p.Done()
	}
	if f.t.Failed() || *keep {
		f.t.Logf("kept: %s", f.dir)
		f.logs()
		return
	}
	if err := os.RemoveAll(f.dir); err != nil {
		f.t.Error(err)
	}
}

// logs prints the last lines of every node's log.
func (f *fleet) logs() {
	files, _ := filepath.Glob(filepath.Join(f.dir, "*.log"))
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			f.t.Error(err)
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		f.t.Logf("%s:\n%s", name, strings.Join(lines[max(0, len(lines)-25):], "\n"))
	}
}

// start starts a node that joins those that run.
func (f *fleet) start(id string, o options) *process {
	f.t.Helper()
	command := o.through
	if command == nil {
		command = []string{program}
	}
	env := append([]string{"DLNODE_DATA=" + cmp.Or(o.cache, dataDir()), brake.Variable + "=" + string(f.brakeFile())}, o.env...)
	if o.gomaxprocs > 0 {
		env = append(env, "GOMAXPROCS="+strconv.Itoa(o.gomaxprocs))
	}
	if o.cpu != "" {
		env = append(env, "DLNODE_CPU="+o.cpu)
	}
	started, err := proc.Start(id, proc.Command{
		Argv: append(command[:len(command):len(command)], f.arguments(id, o)...), Env: env, Log: filepath.Join(f.dir, id+".log"),
	})
	if err != nil {
		f.t.Fatal(err)
	}
	p := &process{Process: started, f: f, cpu: o.cpu}
	f.procs = append(f.procs, p)
	return p
}

func (f *fleet) arguments(id string, o options) []string {
	args := []string{
		"run", "--name", id, "--dir", f.nodeDir(id), "--label", f.label, "--events", "--supervised", "--no-standby",
		"--threads", strconv.Itoa(max(1, o.threads)),
	}
	if o.expect > 0 {
		args = append(args, "--expect", strconv.Itoa(o.expect), "--expect-for", "60s")
	}
	if o.checkpoints != "" {
		args = append(args, "--checkpoints", o.checkpoints)
	}
	if join := f.addresses(); len(join) > 0 && !o.alone {
		args = append(args, "--join", strings.Join(join, ","))
	}
	return append(append(args, o.more...), cmp.Or(o.job, f.jobFile()))
}

// addresses returns the gossip addresses of the running nodes.
func (f *fleet) addresses() (all []string) {
	for _, p := range f.running() {
		p.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
		all = append(all, p.Output().Ready.Gossip)
	}
	return all
}

// launch starts n nodes that wait for each other before the first step.
func (f *fleet) launch(n int, o options) []*process {
	o.expect = n
	for i := range n {
		f.start(fmt.Sprintf("node-%d", i+1), o)
	}
	return f.procs[len(f.procs)-n:]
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

// node returns the running process of a node.
func (f *fleet) node(id string) *process {
	f.t.Helper()
	for _, p := range f.running() {
		if p.ID == id {
			return p
		}
	}
	f.t.Fatalf("%s does not run", id)
	return nil
}

// coordinator returns the process that others report as coordinator, or nil if it has ended.
func (f *fleet) coordinator() *process {
	for _, p := range f.running() {
		id := p.progress().Coordinator
		for _, q := range f.running() {
			if q.ID == id {
				return q
			}
		}
	}
	return nil
}

// reach waits until a running node has completed a step.
func (f *fleet) reach(step uint64) {
	f.t.Helper()
	f.until(fmt.Sprint("step ", step), func() bool {
		return slices.ContainsFunc(f.running(), func(p *process) bool { return p.progress().Step >= step })
	})
}

// until waits for a condition while nodes run.
func (f *fleet) until(what string, holds func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(timeout); !holds(); time.Sleep(2 * time.Millisecond) {
		if n := len(f.running()); n == 0 || time.Now().After(deadline) {
			f.t.Fatalf("waiting for %s in vain; %d nodes run", what, n)
		}
	}
}

// progress returns the last progress that the process printed.
func (p *process) progress() train.Progress { return p.Output().Progress }

// await waits until a condition on the output of the process holds.
func (p *process) await(what string, holds func(proc.Output) bool) {
	p.f.t.Helper()
	ctx, cancel := context.WithTimeout(p.f.t.Context(), timeout)
	defer cancel()
	if err := p.Await(ctx, holds); err != nil {
		p.f.t.Fatalf("waiting for %s: %v", what, err)
	}
}

// event waits for the first event of a kind.
func (p *process) event(kind string) (found train.Event) {
	p.f.t.Helper()
	p.await("event "+kind, func(o proc.Output) (ok bool) {
		found, ok = o.Event(kind)
		return ok
	})
	return found
}

// kill sends SIGKILL and returns the time at which it did.
func (p *process) kill() time.Time {
	p.f.t.Helper()
	at, err := p.Kill()
	if err != nil {
		p.f.t.Fatal(err)
	}
	return at
}

func (p *process) signal(s syscall.Signal) {
	p.f.t.Helper()
	if err := p.Signal(s); err != nil {
		p.f.t.Fatal(err)
	}
}

// exit waits until the process has ended and returns its exit code.
func (p *process) exit() int {
	p.f.t.Helper()
	select {
	case <-p.Done():
	case <-time.After(timeout):
		p.f.t.Fatalf("%s does not end", p.ID)
	}
	p.awaited = true
	return p.ExitCode()
}

// finish waits for the process to end with a final state.
func (p *process) finish() train.Result {
	p.f.t.Helper()
	code, result := p.exit(), p.Output().Result
	if code != 0 || p.Err() != nil || result == nil {
		p.f.t.Fatalf("%s ended with %d (%v), result %+v", p.ID, code, p.Err(), result)
	}
	return *result
}

// finish waits for all nodes that were not killed and not seen to end. Each must have the wanted outcome.
func (f *fleet) finish(want outcome) {
	f.t.Helper()
	f.release()
	nodes := slices.DeleteFunc(slices.Clone(f.procs), func(p *process) bool { return p.awaited || !p.Killed().IsZero() })
	for _, p := range nodes {
		r := p.finish()
		if got := (outcome{r.ModelSHA256, r.StateSHA256, r.Step, r.Transition}); got != want {
			f.t.Errorf("%s: %+v\none process alone: %+v", p.ID, got, want)
		}
	}
	if len(nodes) == 0 {
		f.t.Error("no node runs")
	}
}

// nodes returns the names of all nodes that were started.
func (f *fleet) nodes() []string {
	names := map[string]bool{}
	for _, p := range f.procs {
		names[p.ID] = true
	}
	return slices.Sorted(maps.Keys(names))
}
