package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A program with a feed runs on a further machine, the client, and reaches the others as its hosts=:
//
//	Python ─► feed ─► dlnode train --hosts ─► ssh ── own link ── switch ── link ── sshd ─► a node
//
// The client is slowed like the hosts. Python has one core, since one of its threads reads and writes all batches, and
// dlnode and ssh share the others. Python's sleeps and the client's disk are not slowed.
//
// On one machine, the program trains without hosts=, and Python has its core in addition to the node's.

// clientModel describes the machine of a program with a feed.
type clientModel struct {
	link        rate
	pythonCores float64
}

func (c *clientModel) flags(flags *flag.FlagSet) {
	c.link = 1e9
	flags.Var(&c.link, "client-link", "`rate` of the link of the machine that feeds the cluster")
	const usage = "`number` of cores that Python keeps busy when it only reads its data, as a parallel tf.data may"
	flags.Float64Var(&c.pythonCores, "python-cores", 1, usage)
}

func (c clientModel) check(m model) error {
	if c.pythonCores <= 0 || c.pythonCores > float64(m.cores) {
		return errors.New("-python-cores must be above 0 and at most -cores")
	}
	return nil
}

func (c clientModel) String() string {
	return fmt.Sprintf("The client has a link of %v, and %g of its cores for Python", c.link, c.pythonCores)
}

// pinning returns the commands that run Python on as many CPUs as it has cores, and its dlnode on all again.
//
// A quota alone would not do. TensorFlow would start a thread for each CPU, and those that spin would use up the quota
// while the others wait for a CPU behind the nodes. So a batch would cost more with each node of the model.
func (c clientModel) pinning() (python, dlnode []string, err error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return nil, nil, err
	}
	var cpus []string
	for cpu := 0; len(cpus) < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			cpus = append(cpus, strconv.Itoa(cpu))
		}
	}
	on := func(cpus []string) []string { return []string{"taskset", "-c", strings.Join(cpus, ",")} }
	return on(cpus[:min(len(cpus), int(math.Ceil(c.pythonCores)))]), on(cpus), nil
}

// fedTrial is one run of a program with a feed.
type fedTrial struct {
	model
	client  clientModel
	program kerasProgram
	options fitOptions
	job     jobFile // that the program will write
	standby bool    // nodes may go on standby, and the times are those after that decision
}

// fedRun is a fedTrial that has been set up.
type fedRun struct {
	fedTrial
	s               *machines
	python          *rig.Process
	reading, moving *rig.Cgroup // of Python; of the client's dlnode and ssh

	journals string                   // a pattern for their paths
	tails    map[string]*journal.Tail // by path
	timeline timeline
}

// feed returns a window of updates. Each includes the pauses since the previous one, in which the nodes save.
func (b *bench) feed(ctx context.Context, t fedTrial) (w window, err error) {
	j, err := t.job.parse()
	if err != nil {
		return w, err
	}
	// The feed gets ahead during the first steps, so even a brief measurement has the whole warm-up.
	first, _ := updateSteps(j)
	from := uint64(warmUpCluster * first)
	t.hasClient = true
	err = withMachines(t.model, b.dir, func(s *machines) error {
		r := &fedRun{fedTrial: t, s: s, tails: map[string]*journal.Tail{}}
		const usualRounds = 0 // Python counts on their lengths
		if err := r.start(ctx, s.nodeEnv(usualRounds)); err != nil {
			return err
		}
		m := r.meter()
		err := r.await(ctx, func() (bool, error) {
			all := withPauses(r.timeline.spans())
			w.full = spansOf(all, step.Update, from)
			if t.standby {
				w.standbyAfter, w.full = b.decision(t.machines, all)
			}
			return b.filled(t.model, w.full), m.beginAfter(&r.timeline, from)
		})
		if err == nil {
			w.busy, err = m.shares()
			harness.Progress("the window ends: %s", describe(w.full))
		}
		return err
	})
	if err != nil {
		return w, err
	}
	w.step = perStep(w.full)
	if t.standby {
		return w, nil
	}
	return w, allTrained(t.model, w.full)
}

func (r *fedRun) meter() *meter {
	m := newMeter(r.s)
	m.addCPU("Python", r.reading, r.client.pythonCores/r.stretch())
	if r.machines > 1 {
		m.addCPU("the client's other cores", r.moving, r.otherCores()/r.stretch())
		m.addLink("the client's link", r.s, r.machines, r.client.link)
	}
	return m
}

// otherCores returns the number of the client's cores that Python leaves.
func (r *fedRun) otherCores() float64 { return max(1, float64(r.cores)-r.client.pythonCores) }

// withPauses moves the time of each pause to the update that follows it.
func withPauses(all []span) []span {
	all = slices.Clone(all)
	var paused time.Duration
	for i, s := range all {
		switch s.kind {
		case step.Pause:
			all[i].took, paused = 0, paused+s.took
		case step.Update:
			all[i].took, paused = s.took+paused, 0
		}
	}
	return all
}

// start runs the program without limits until it starts dlnode, which suspends it. It continues with the limits once
// all nodes wait for its first batch, so it has read none at this computer's speed.
func (r *fedRun) start(ctx context.Context, env []string) (err error) {
	if r.reading, err = r.s.newGroup(); err != nil {
		return err
	}
	if r.moving, err = r.s.newGroup(); err != nil {
		return err
	}
	if err := r.limitLinks(); err != nil { // the nodes measure them when they start
		return err
	}
	options, through := maps.Clone(r.options), r.s.groups[0].Exec()
	options["flags"], r.journals = []string{"--threads=1"}, rundir.Dir(firstRun(r.s.dir)).Journal()
	if r.machines > 1 {
		h, err := startHosts(ctx, r.s, r.program.dlnode, env)
		if err != nil {
			return err
		}
		options["hosts"], options["flags"] = h.addresses, []string{"--threads=1", fmt.Sprint("--no-standby=", !r.standby)}
		through, r.journals, env = r.moving.Exec(), h.journals, append(env, h.clientPath)
	}
	inPython, inDlnode, err := r.client.pinning()
	if err != nil {
		return err
	}
	through = slices.Concat(through, inDlnode)
	train := "kill -STOP $PPID; exec " + quoted(slices.Concat(through, []string{"env"}, env)...) + ` "$@"`
	c, err := r.program.command(r.s.dir, options, train)
	if err != nil {
		return err
	}
	c.Argv = slices.Concat(r.reading.Exec(), r.s.network.Enter(r.machines), inPython, c.Argv)
	c.Env = append(c.Env, fmt.Sprint("BENCH_PYTHON_STRETCH=", r.stretch()))
	if r.python, err = c.Start(); err != nil {
		return err
	}
	r.s.open = append(r.s.open, r.python)
	hasStarted := func() (bool, error) { return len(r.tails) == r.machines && !r.timeline.started.IsZero(), nil }
	if err := r.await(ctx, hasStarted); err != nil {
		return err
	}
	if err := r.limitCPUs(); err != nil {
		return err
	}
	return r.python.Signal(syscall.SIGCONT)
}

func (r *fedRun) limitLinks() error {
	client := r.model
	client.link = r.client.link
	if err := r.s.network.SetAll(r.realLink()); err != nil {
		return err
	}
	return r.s.network.Set(r.machines, client.realLink())
}

func (r *fedRun) limitCPUs() error {
	if err := r.reading.SetNice(-20); err != nil || !r.scaled() { // nothing interrupts a core of its own
		return err
	}
	share, period := r.pythonLimit()
	others := r.otherCores() / r.stretch()
	othersPeriod := min(longestPeriod, max(time.Millisecond, time.Duration(float64(r.quota)/others)))
	return errors.Join(r.s.limitNodes(), r.reading.LimitCPU(share, period), r.moving.LimitCPU(others, othersPeriod))
}

const (
	longestPeriod = time.Second // that Linux allows for a quota

	// pythonQuota is Python's CPU time in each period. Python begins each period with cold caches, which it never has
	// on a core of its own. With a node's quota, that would cost more than a small batch itself.
	pythonQuota = 32 * time.Millisecond
)

// pythonLimit returns the share of a CPU that stands for Python's cores, and the period of that quota.
func (t fedTrial) pythonLimit() (share float64, period time.Duration) {
	share = t.client.pythonCores / t.stretch()
	return share, min(longestPeriod, time.Duration(float64(pythonQuota)/share))
}

// await reads the journals until done returns true or an error.
func (r *fedRun) await(ctx context.Context, done func() (bool, error)) error {
	return awaitProgram(ctx, r.python, func() (bool, error) {
		paths, err := filepath.Glob(r.journals)
		if err != nil {
			return false, err
		}
		for _, path := range paths {
			if r.tails[path] == nil {
				r.tails[path] = journal.NewTail(path)
			}
			if err := r.tails[path].Next(r.timeline.add); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return false, err
			}
		}
		return done()
	})
}
