//go:build linux

package chaos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
)

// fleet is the nodes of a run. Only the goroutine that plays the script uses it.
type fleet struct {
	cfg   Config
	dir   string // has the job file, and a directory and a log for each node
	nodes []*node
	ended chan *node // when its process has ended
	alive int        // processes that were started and not yet received from ended
}

// node is one node, which has one process at a time.
type node struct {
	machine
	i       int
	id      string
	now     *rig.Process  // the newest; nil before the first
	starts  int           // number of its processes
	clock   float64       // offset of its clocks in seconds
	under   map[Kind]bool // active faults, by class
	fatal   *Played       // the fault that ends the current process; nil if there is none
	cleanup func() error  // undoes that fault once the process has ended; may be nil
}

// newFleet creates a directory for a fleet with a node on each machine.
func newFleet(cfg Config, name string, machines []machine) (*fleet, error) {
	f := &fleet{cfg: cfg, dir: filepath.Join(cfg.Dir, name), ended: make(chan *node, len(machines))}
	for i, m := range machines {
		f.nodes = append(f.nodes, &node{machine: m, i: i, id: nodeName(i), under: map[Kind]bool{}})
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return nil, err
	}
	return f, os.WriteFile(f.jobFile(), []byte(cfg.Job.yaml()), 0o644)
}

func (f *fleet) jobFile() string { return filepath.Join(f.dir, "job.yaml") }

// checkpoints returns a node's directory for checkpoints.
func (f *fleet) checkpoints(n *node) string {
	return filepath.Join(cmp.Or(n.disk, filepath.Join(f.dir, n.id)), "checkpoints")
}

// start starts a node. With expect > 0 it waits for that many nodes before the first step.
func (f *fleet) start(n *node, expect int) error {
	run := rig.Node{
		Name: n.id, Dir: f.dir, Program: f.cfg.Program, Job: f.jobFile(), Place: n.place, Expect: expect, Env: f.cfg.Env, Standby: f.cfg.Standby,
		Blockable: true,
		Flags:     []string{"--label", filepath.Base(f.cfg.Dir) + "-" + filepath.Base(f.dir), "--checkpoints", f.checkpoints(n)},
	}
	run.Flags = append(run.Flags, "--log-level", "debug") // otherwise a node has nothing to log during an Unread fault
	if n.gateway != nil {                                 // the cache shares the disk of the checkpoints
		cache := filepath.Join(cmp.Or(n.disk, filepath.Join(f.dir, n.id)), "data")
		run.Env = slices.Concat(run.Env, n.gateway.environment(), []string{"DLNODE_DATA=" + cache})
	}
	if n.group != nil {
		run.Through = n.group.Exec()
	}
	if n.clock != 0 {
		run.Through = append(run.Through, withClock(n.clock)...)
	}
	for _, other := range f.nodes {
		if other != n {
			run.Join = append(run.Join, other.place.Gossip)
		}
	}
	if len(f.nodes) == 1 {
		run.Threads = runtime.NumCPU()
	}
	p, err := run.Start()
	if err != nil {
		return err
	}
	n.now, n.fatal, n.starts = p, nil, n.starts+1
	go func() {
		<-p.Done()
		f.ended <- n
	}()
	f.alive++
	return nil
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

// together reports whether all nodes that are not on standby train in one view.
func (f *fleet) together() bool {
	var worlds []int
	for _, n := range f.nodes {
		if !n.runs() {
			return false
		}
		if p := n.now.Output().Progress; !strings.HasSuffix(p.Waiting, "on standby") {
			worlds = append(worlds, p.World)
		}
	}
	return worlds != nil && slices.Min(worlds) == len(worlds) && slices.Max(worlds) == len(worlds)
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

// end kills the processes.
func (f *fleet) end() (err error) {
	for _, n := range f.nodes {
		if n.now != nil {
			err = errors.Join(err, n.now.Close(), n.clean())
		}
	}
	return err
}

// clean undoes the fault that has ended the node's process.
func (n *node) clean() error {
	cleanup := n.cleanup
	n.cleanup = nil
	if cleanup == nil {
		return nil
	}
	return cleanup()
}

// usage returns what the running processes use.
func (f *fleet) usage() (all []Usage, err error) {
	for _, n := range f.nodes {
		if !n.runs() {
			continue
		}
		kilobytes, errRSS := n.now.Counter("status", "VmRSS:", 0)
		threads, errThreads := n.now.Counter("status", "Threads:", 0)
		files, errFiles := openFiles(n.now.PID())
		status, errStatus := f.status(n)
		if err := errors.Join(errRSS, errThreads, errFiles, errStatus); err != nil {
			return nil, fmt.Errorf("%s: %w", n.id, err)
		}
		all = append(all, Usage{
			Node: n.id, RSS: int64(kilobytes) << 10, Files: files, Threads: int(threads), Goroutines: status.Goroutines,
		})
	}
	return all, nil
}

// openFiles counts the descriptors of a process, without those of its cache of rows. That opens and closes its files
// all the time, within a limit of its own.
func openFiles(pid int) (count int, err error) {
	links, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, link := range links {
		if path, closed := os.Readlink(link); closed == nil && !decoded.IsRowFile(path) {
			count++
		}
	}
	return count, err
}

// status asks a node for its status.
func (f *fleet) status(n *node) (s train.Status, err error) {
	argv := slices.Concat(n.place.Exec, []string{f.cfg.Program, "status", "--json", "--addr", n.place.Server})
	out, err := exec.Command(argv[0], argv[1:]...).Output()
	if err != nil {
		return s, fmt.Errorf("%q: %w", argv, err)
	}
	err = json.Unmarshal(out, &s)
	return s, err
}
