//go:build linux

package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train"
)

// fleet is the nodes of a run. Only the goroutine that plays the script uses it: its thread is the processes' parent, and
// they are killed when it ends.
type fleet struct {
	cfg     Config
	dir     string // has a directory and a log for each node
	job     string // the job file
	label   string
	network network
	limits  *limits
	nodes   []*node
	ended   chan *proc.Process // each process when it has ended
}

// node is one node with all its processes.
type node struct {
	i       int
	id      string
	now     *proc.Process // the newest; nil before the first
	all     []*proc.Process
	clock   float64       // offset of its clocks in seconds
	under   map[Kind]bool // active faults, by class
	fatal   *Played       // the fault that ends the current process; nil if there is none
	cleanup func() error  // undoes that fault once the process has ended; may be nil
}

func newFleet(cfg Config, dir, job string, g network, l *limits, nodes int) *fleet {
	f := &fleet{cfg: cfg, dir: dir, job: job, label: filepath.Base(cfg.Dir) + "-" + filepath.Base(dir), network: g, limits: l, ended: make(chan *proc.Process, 16)}
	for i := range nodes {
		f.nodes = append(f.nodes, &node{i: i, id: nodeName(i), under: map[Kind]bool{}})
	}
	return f
}

// start starts a node. With expect > 0 it waits for that many nodes before the first step.
func (f *fleet) start(n *node, expect int) error {
	argv := slices.Concat(f.limits.through(n.i, n.clock), f.network.through(n.i), []string{
		f.cfg.Program, "run", "--name", n.id, "--dir", filepath.Join(f.dir, n.id), "--label", f.label, "--events", "--supervised", "--no-standby",
		"--threads", strconv.Itoa(f.threads()),
	}, f.network.flags(n.i))
	if dir := f.limits.checkpoints(n.i); dir != "" {
		argv = append(argv, "--checkpoints", dir)
	}
	if expect > 0 {
		argv = append(argv, "--expect", strconv.Itoa(expect), "--expect-for", timeout.String())
	}
	var join []string
	for i := range f.nodes {
		if i != n.i {
			join = append(join, f.network.gossip(i))
		}
	}
	if len(join) > 0 {
		argv = append(argv, "--join", strings.Join(join, ","))
	}
	p, err := proc.Start(n.id, proc.Command{
		Argv: append(argv, f.job), Env: f.cfg.Env, Log: filepath.Join(f.dir, n.id+".log"),
		Attr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		return err
	}
	n.now, n.fatal = p, nil
	n.all = append(n.all, p)
	f.network.started(n.i, p.PID())
	f.limits.started(n.i, p)
	go func() {
		<-p.Done()
		f.ended <- p
	}()
	return nil
}

// threads returns the number of threads of a node: one, or all CPUs if there is one node.
func (f *fleet) threads() int {
	if len(f.nodes) == 1 {
		return runtime.NumCPU()
	}
	return 1
}

// runs reports whether a node has a process that no fault is about to end.
func (n *node) runs() bool { return n.now != nil && n.now.Running() && n.fatal == nil }

// coordinator returns the node that most running nodes report as coordinator; nil if there is none.
func (f *fleet) coordinator() *node {
	votes := map[string]int{}
	for _, n := range f.nodes {
		if n.runs() {
			votes[n.now.Output().Progress.Coordinator]++
		}
	}
	var best *node
	for _, n := range f.nodes {
		if votes[n.id] > 0 && (best == nil || votes[n.id] > votes[best.id]) {
			best = n
		}
	}
	return best
}

// together reports whether all nodes train in one view.
func (f *fleet) together() bool {
	for _, n := range f.nodes {
		if !n.runs() || n.now.Output().Progress.World != len(f.nodes) {
			return false
		}
	}
	return true
}

// step returns the last step that any node reported.
func (f *fleet) step() (most uint64) {
	for _, n := range f.nodes {
		if n.now != nil {
			most = max(most, n.now.Output().Progress.Step)
		}
	}
	return most
}

// running returns the processes that have not ended.
func (f *fleet) running() (all []*proc.Process) {
	for _, n := range f.nodes {
		if n.now != nil {
			select {
			case <-n.now.Done():
			default:
				all = append(all, n.now)
			}
		}
	}
	return all
}

// end kills the running processes, frozen ones too.
func (f *fleet) end() error {
	var errs []error
	for _, p := range f.running() {
		_, err := p.Kill()
		errs = append(errs, err)
		select {
		case <-p.Done():
		case <-time.After(timeout):
			errs = append(errs, fmt.Errorf("%s does not end after SIGKILL", p.ID))
		}
	}
	return errors.Join(errs...)
}

// usage returns what the running processes use.
func (f *fleet) usage() (all []Usage, err error) {
	for _, n := range f.nodes {
		if !n.runs() {
			continue
		}
		h, err := usageOf(n.now.PID())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.id, err)
		}
		h.Node = n.id
		if h.Goroutines, err = f.goroutines(n); err != nil {
			return nil, fmt.Errorf("%s: %w", n.id, err)
		}
		all = append(all, h)
	}
	return all, nil
}

// goroutines asks a node for its number of goroutines.
func (f *fleet) goroutines(n *node) (int, error) {
	argv := append(f.network.through(n.i), f.cfg.Program, "status", "--json", "--addr", f.network.server(n.i))
	out, err := exec.Command(argv[0], argv[1:]...).Output()
	if err != nil {
		return 0, fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	var s train.Status
	err = json.Unmarshal(out, &s)
	return s.Goroutines, err
}
