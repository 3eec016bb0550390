package e2e

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A desk is a laptop and its hosts, as directories of this machine. It runs the real client and the real hosts, but
// needs neither root nor a network: its ssh starts a shell in the host's directory.
//
// A disk is filled by a limit on the size of files, which all processes of its machine get.
type desk struct {
	t     *testing.T
	dir   string
	brake brake.File
}

const (
	laptop          = "laptop"
	machineVariable = "E2E_MACHINE" // has the directory of the machine to which a process belongs

	// Limits on the size of files, in bytes.
	noSpace     = 0
	littleSpace = 32 << 10 // suffices for orders and reports, but not for a checkpoint of deskJob
	anySpace    = rig.AnyFileSize
)

// deskJob has 10 steps in each of its 12 epochs.
const deskJob = `name: job
data: {synthetic: {samples: 400, features: 64, classes: 4}}
validation: {split: 0.2}
model: [{dense: {units: 128, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 32, microbatch: 16}
epochs: 12
checkpoint: {every_steps: 20, keep: 4}
`

var deskSearch = strings.Replace(deskJob, "0.001", "{min: 0.0001, max: 0.01, log: true}", 1) +
	"tune: {objective: val_loss, trials: 3, stop: none}\n"

// deskSSH takes the host and the command from its last two arguments.
const deskSSH = `#!/bin/sh
while [ $# -gt 2 ]; do shift; done
export HOME="$(dirname "$0")/$1"
export ` + machineVariable + `="$HOME"
[ -d "$HOME" ] || { echo "Connection refused" >&2; exit 255; }
ulimit -S -f "$(cat "$HOME.blocks" 2>/dev/null || echo unlimited)"
exec sh -c "$2"
`

var programSum = sync.OnceValues(func() ([]byte, error) { return exec.Command("sha256sum", program).Output() })

func newDesk(t *testing.T, hosts ...string) *desk {
	d := &desk{t: t, dir: t.TempDir()}
	d.brake = brake.File(d.path("brake"))
	for _, name := range append(hosts, laptop) {
		check(t, os.Mkdir(d.path(name), 0o700))
		t.Cleanup(func() { d.powerOff(name) })
	}
	t.Cleanup(func() { describeHosts(t, d.dir) })
	writeFile(t, d.path(laptop), "job.yaml", deskJob)
	writeFile(t, d.path(laptop), "search.yaml", deskSearch)

	// The hosts find the program on their PATH, and need not hash it at each login.
	sum, err := programSum()
	check(t, err)
	check(t, os.Symlink(program, d.path("dlnode")))
	check(t, os.Chmod(writeFile(t, d.dir, "sha256sum", "#!/bin/sh\necho "+string(sum)), 0o700))
	check(t, os.Chmod(writeFile(t, d.dir, "ssh", deskSSH), 0o700))
	return d
}

// describeHosts logs the state and the last lines of the node on each host, if the test has failed. The home
// directories of the hosts are in dir.
func describeHosts(t *testing.T, dir string) {
	if !t.Failed() {
		return
	}
	for _, name := range []string{"state.json", "lines.jsonl"} {
		paths, _ := filepath.Glob(filepath.Join(dir, "*", ".dlnode", "runs", "*", name)) // the pattern is valid
		for _, path := range paths {
			t.Logf("%s:\n%s", path, rig.LastLines(path, 25))
		}
	}
}

// onDesks runs each scenario on a desk of its own. Several run at once, since they mostly wait.
func onDesks(t *testing.T, scenarios map[string]func(*desk)) {
	inParallel(t)
	var running sync.WaitGroup
	turns := make(chan struct{}, 8)
	for name, play := range scenarios {
		running.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			t.Run(name, func(t *testing.T) { play(newDesk(t, "a", "b")) })
		})
	}
	running.Wait()
}

func (d *desk) path(names ...string) string { return filepath.Join(d.dir, filepath.Join(names...)) }

// brakeStep lies between two checkpoints of deskJob.
const brakeStep = 45

// slow makes the nodes that start afterwards take a second for each step from brakeStep on, until release is called.
// They don't finish before that.
func (d *desk) slow() { check(d.t, d.brake.Halt(d.dir, brakeStep, 115)) }

func (d *desk) release() { check(d.t, d.brake.Release()) }

// processes returns the IDs of a machine's processes whose command line contains some words.
func (d *desk) processes(machine, words string) (ids []int) {
	mark := []byte(machineVariable + "=" + d.path(machine) + "\x00")
	entries, err := os.ReadDir("/proc")
	check(d.t, err)
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		env, _ := os.ReadFile("/proc/" + e.Name() + "/environ")  // it may have exited, or belong to another user
		line, _ := os.ReadFile("/proc/" + e.Name() + "/cmdline") // likewise
		if bytes.Contains(env, mark) && strings.Contains(strings.ReplaceAll(string(line), "\x00", " "), words) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (d *desk) powerOff(machine string) {
	for ids := d.processes(machine, ""); ids != nil; ids = d.processes(machine, "") {
		for _, id := range ids {
			_ = syscall.Kill(id, syscall.SIGKILL) // it may have exited
		}
	}
}

// signalNode waits until a host has a node whose process is not among some earlier ones, and sends it a signal.
func (d *desk) signalNode(host string, s syscall.Signal, earlier ...int) (id int) {
	d.t.Helper()
	d.await("a node on "+host, func() bool {
		ids := slices.DeleteFunc(d.processes(host, "host keep"), func(id int) bool { return slices.Contains(earlier, id) })
		if len(ids) > 0 {
			id = ids[0]
		}
		return id != 0
	})
	check(d.t, syscall.Kill(id, s))
	return id
}

// leaveSpace limits the size of the files that a machine writes from now on.
func (d *desk) leaveSpace(machine string, bytes uint64) {
	blocks := "unlimited"
	if bytes != anySpace {
		blocks = fmt.Sprint(bytes / 512)
	}
	check(d.t, files.Replace(d.path(machine+".blocks"), []byte(blocks))) // a login may be reading it
	for range 2 {                                                        // a process may have started another meanwhile
		for _, id := range d.processes(machine, "") {
			_ = rig.LimitFileSize(id, bytes) // it may have exited
		}
	}
}

func (d *desk) await(what string, holds func() bool) {
	d.t.Helper()
	for deadline := time.Now().Add(*timeout); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			d.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// find returns the paths below the desk that match a pattern.
func (d *desk) find(pattern string) []string {
	paths, err := filepath.Glob(d.path(pattern))
	check(d.t, err)
	return paths
}

// isClean checks that nothing of a run is left on the hosts.
func (d *desk) isClean() {
	d.t.Helper()
	if left := slices.Concat(d.find("*/.dlnode/runs/*"), d.find("laptop/runs/*/machines.json")); left != nil {
		d.t.Errorf("%s is left", left)
	}
	d.await("the processes of the hosts to end", func() bool {
		return d.processes("a", "") == nil && d.processes("b", "") == nil
	})
}

// A deskCommand runs on the laptop. Its output goes to memory, since the laptop's disk may be full.
type deskCommand struct {
	*desk
	cmd      *exec.Cmd
	done     chan struct{}
	lifeline io.WriteCloser // nil without --lifeline

	mu   sync.Mutex
	text []byte // of both streams
}

// start starts dlnode with arguments that are separated by spaces.
func (d *desk) start(args string) *deskCommand { return d.exec(program, strings.Fields(args)...) }

// shell starts a command line as a user does who pastes it into a shell.
func (d *desk) shell(line string) *deskCommand { return d.exec("sh", "-c", "exec "+line) }

func (d *desk) exec(name string, args ...string) *deskCommand {
	c := &deskCommand{desk: d, done: make(chan struct{})}
	const limited = `ulimit -S -f "$(cat ../laptop.blocks 2>/dev/null || echo unlimited)"; exec "$0" "$@"`
	c.cmd = exec.Command("sh", append([]string{"-c", limited, name}, args...)...)
	c.cmd.Dir = d.path(laptop)
	c.cmd.Stdout, c.cmd.Stderr = c, c
	c.cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "PATH="+d.dir+":"+os.Getenv("PATH"),
		machineVariable+"="+c.cmd.Dir, brake.Variable+"="+string(d.brake))
	if slices.Contains(args, "--lifeline") {
		var err error
		c.lifeline, err = c.cmd.StdinPipe()
		check(d.t, err)
	}
	check(d.t, c.cmd.Start())
	go func() {
		defer close(c.done)
		_ = c.cmd.Wait() // exits checks the code
	}()
	return c
}

func (d *desk) train(hosts string) *deskCommand {
	return d.start("train job.yaml --threads 1 --bind 127.0.0.1:0 --hosts " + hosts)
}

func (d *desk) tune(hosts string) *deskCommand {
	return d.start("tune search.yaml --workers 1 --threads 1 --bind 127.0.0.1:0 --hosts " + hosts)
}

func (c *deskCommand) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = append(c.text, b...)
	return len(b), nil
}

func (c *deskCommand) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return string(c.text)
}

func (c *deskCommand) running() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// says waits for a match in the output, and returns its last group.
func (c *deskCommand) says(pattern string) string {
	c.t.Helper()
	wanted := regexp.MustCompile(pattern)
	for deadline := time.Now().Add(*timeout); ; time.Sleep(20 * time.Millisecond) {
		running := c.running()
		if match := wanted.FindStringSubmatch(c.String()); match != nil {
			return match[len(match)-1]
		}
		if !running || time.Now().After(deadline) {
			c.t.Fatalf("no match for %q in the output of %s:\n%s", pattern, c.cmd.Args[4:], c)
		}
	}
}

// number is like says, for a group that is an integer.
func (c *deskCommand) number(pattern string) int {
	c.t.Helper()
	n, err := strconv.Atoi(c.says(pattern))
	check(c.t, err)
	return n
}

// code waits for the exit code.
func (c *deskCommand) code() int {
	c.t.Helper()
	select {
	case <-c.done:
	case <-time.After(*timeout):
		c.t.Fatalf("%s has not exited:\n%s", c.cmd.Args[4:], c)
	}
	return c.cmd.ProcessState.ExitCode()
}

// exits waits for an exit code, and for matches in the output.
func (c *deskCommand) exits(code int, patterns ...string) *deskCommand {
	c.t.Helper()
	if got := c.code(); got != code {
		c.t.Fatalf("%s has exited with %d, want %d:\n%s", c.cmd.Args[4:], got, code, c)
	}
	for _, pattern := range patterns {
		c.says(pattern)
	}
	return c
}

// signal sends a signal to the command.
func (c *deskCommand) signal(s syscall.Signal) *deskCommand {
	c.t.Helper()
	check(c.t, c.cmd.Process.Signal(s))
	return c
}

// detach ends the command once the hosts no longer need it.
func (c *deskCommand) detach() {
	c.t.Helper()
	c.says("continues without this computer")
	c.signal(syscall.SIGTERM).exits(0)
}

// journalReachesBrake waits until the node with a directory that matches a pattern is slowed down.
func (d *desk) journalReachesBrake(pattern string) {
	d.t.Helper()
	d.journalPasses(pattern, brakeStep)
}

// journalPasses waits until the node with a directory that matches a pattern has computed a later step than some step.
func (d *desk) journalPasses(pattern string, step uint64) {
	d.t.Helper()
	reached := func(r journal.Record) bool { return r.T == "step" && r.Step > step }
	d.await(fmt.Sprintf("%s to pass step %d", pattern, step), func() bool {
		return slices.ContainsFunc(d.find(rundir.Dir(pattern).Journal()), func(path string) bool {
			j, err := journal.Read(path)
			return err == nil && slices.ContainsFunc(j.Records, reached)
		})
	})
}

// reachesBrake waits until the node of the host a is slowed down, and returns its step. Its disk must have space.
func (d *desk) reachesBrake() int {
	d.t.Helper()
	var state host.State
	d.await("the run to reach the brake", func() bool {
		for _, path := range d.find("a/.dlnode/runs/*/state.json") {
			state, _ = files.ReadJSON[host.State](path) // the zero state continues the wait
		}
		return state.Progress != nil && state.Progress.Step >= brakeStep
	})
	return int(state.Progress.Step)
}
