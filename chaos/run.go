//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train"
)

// Config describes a run.
type Config struct {
	Options
	Program string   // dlnode
	Env     []string // of its processes
	Dir     string   // an empty directory for all that the run writes
	Network string   // "netns", "loopback", or "" for the first of them that works here
	Job     Job      // Epochs 0: as many as last longer than the script
	Log     func(format string, args ...any)
}

// timeout bounds every wait for an event that comes soon unless the machine is overloaded.
const timeout = 2 * time.Minute

// Run trains a job while it plays a script. The report has the problems of the run; the error is that the script could not be
// played. Run locks its thread, which is the processes' parent.
func Run(ctx context.Context, cfg Config) (report *Report, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	g, err := newNetwork(cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.close()) }()
	l := newLimits(cfg.Dir, cfg.Nodes)
	defer func() { err = errors.Join(err, l.close()) }()
	if err := cfg.choose(g, l); err != nil {
		return nil, err
	}
	if cfg.Job.Epochs == 0 {
		if err := cfg.measureJob(ctx, g); err != nil {
			return nil, err
		}
	}
	p := &play{cfg: cfg, ctx: ctx, report: &Report{Options: cfg.Options, Network: g.name(), Job: cfg.Job}}
	if p.fleet, err = cfg.fleet("nodes", g, l, cfg.Nodes); err != nil {
		return nil, err
	}
	script := Draw(cfg.Options)
	if err := os.WriteFile(filepath.Join(cfg.Dir, "script.txt"), []byte(script.String()), 0o644); err != nil {
		return nil, err
	}
	err = errors.Join(p.run(script), p.fleet.end())
	if err != nil {
		return nil, err
	}
	if p.report.Want, err = cfg.oracle(ctx); err != nil {
		return nil, err
	}
	return p.report, p.check()
}

// newNetwork creates the nodes' network.
func newNetwork(cfg Config) (network, error) {
	if cfg.Network == "" || cfg.Network == "netns" {
		g, err := newNetns(cfg.Nodes, cfg.Seed)
		if err == nil {
			for _, e := range g.missing {
				cfg.Log("can't inject %s: %v", e.kind, e.err)
			}
			return g, nil
		}
		if cfg.Network != "" {
			return nil, err
		}
		cfg.Log("no network namespaces: %v", err)
	}
	return newLoopback(cfg.Nodes, cfg.Seed)
}

// choose restricts the kinds to those that were asked for and work here.
func (cfg *Config) choose(g network, l *limits) error {
	can := slices.Concat([]Kind{Kill, Freeze, Pause}, g.kinds(), l.kinds())
	for _, why := range l.missing {
		cfg.Log("%s", why)
	}
	asked := cfg.Kinds
	if len(asked) == 0 {
		asked = Kinds()
	}
	cfg.Kinds = nil
	for _, k := range asked {
		if slices.Contains(can, k) {
			cfg.Kinds = append(cfg.Kinds, k)
		}
	}
	if len(cfg.Kinds) == 0 {
		return fmt.Errorf("none of %v works here, only %v", asked, can)
	}
	return nil
}

// fleet creates a fleet in a new directory.
func (cfg Config) fleet(name string, g network, l *limits, nodes int) (*fleet, error) {
	dir := filepath.Join(cfg.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	job := filepath.Join(dir, "job.yaml")
	if err := os.WriteFile(job, []byte(cfg.Job.yaml()), 0o644); err != nil {
		return nil, err
	}
	return newFleet(cfg, dir, job, g, l, nodes), nil
}

// jobFraction is the length of the job relative to what the nodes would compute during the script without faults. With faults they
// compute about 0.6 of that.
const jobFraction = 0.9

// measureJob chooses the number of epochs by the speed of the nodes.
func (cfg *Config) measureJob(ctx context.Context, g network) error {
	const lasts = 4 * time.Second
	trial := *cfg
	trial.Job.Epochs = 1000
	f, err := trial.fleet("trial", g, noLimits(cfg.Nodes), cfg.Nodes)
	if err != nil {
		return err
	}
	p := &play{cfg: trial, ctx: ctx, fleet: f, report: &Report{}}
	err = p.launch()
	first, began := f.step(), time.Now()
	if err == nil {
		err = p.until(lasts, "", func() bool { return false })
	}
	rate := float64(f.step()-first) / time.Since(began).Seconds()
	if err := errors.Join(err, f.end()); err != nil {
		return err
	}
	script := cfg.Every * time.Duration(cfg.Faults)
	cfg.Job.Epochs = 2 + int(jobFraction*rate*script.Seconds()/float64(cfg.Job.Steps()))
	cfg.Log("%.0f steps a second without faults; the job gets %d epochs of %d steps", rate, cfg.Job.Epochs, cfg.Job.Steps())
	return nil
}

// oracle trains the job with one process alone.
func (cfg Config) oracle(ctx context.Context) (v Outcome, err error) {
	cfg.Log("training with one process, to compare")
	f, err := cfg.fleet("alone", noNetwork{}, noLimits(1), 1)
	if err != nil {
		return v, err
	}
	defer func() { err = errors.Join(err, f.end()) }()
	p := &play{cfg: cfg, ctx: ctx, fleet: f, report: &Report{}}
	if err := f.start(f.nodes[0], 0); err != nil {
		return v, err
	}
	if err := p.finish(); err != nil {
		return v, err
	}
	if len(p.report.Outcomes) != 1 || len(p.report.Problems) > 0 {
		return v, fmt.Errorf("one process alone has no result: %v", p.report.Problems)
	}
	return p.report.Outcomes[0].Outcome, nil
}

// play is the state of a script that is being played.
type play struct {
	cfg    Config
	ctx    context.Context
	fleet  *fleet
	todo   []task // by time
	over   bool   // a node has finished the job
	report *Report
}

// task is a function to call at a time.
type task struct {
	at time.Time
	do func() error
}

func (p *play) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	p.cfg.Log("PROBLEM: %s", text)
	p.report.Problems = append(p.report.Problems, text)
}

func (p *play) at(when time.Time, do func() error) {
	i, _ := slices.BinarySearchFunc(p.todo, when, func(d task, t time.Time) int { return d.at.Compare(t) })
	p.todo = slices.Insert(p.todo, i, task{when, do})
}

// run plays the script, from the start of the nodes to the end of the job.
func (p *play) run(script Script) error {
	if err := p.launch(); err != nil {
		return err
	}
	var err error
	if err = p.until(2*time.Second, "", func() bool { return false }); err != nil {
		return err
	}
	if p.report.Before, err = p.fleet.usage(); err != nil {
		return err
	}
	began := time.Now()
	p.report.Began = began
	for _, fault := range script {
		p.at(began.Add(fault.At), func() error { return p.inject(fault) })
	}
	if err := p.until(0, "the end of the script", func() bool { return len(p.todo) == 0 || p.over }); err != nil {
		return err
	}
	p.report.Took = time.Since(began)
	if p.over {
		p.problem("the job ended before the script: %d of %d faults were injected; use more EPOCHS than %d", len(p.report.Played), len(script), p.cfg.Job.Epochs)
		p.todo = nil
		return p.finish()
	}
	if err := p.settle(); err != nil {
		return err
	}
	return p.finish()
}

// launch starts all nodes and waits until they are in one view.
func (p *play) launch() error {
	for _, n := range p.fleet.nodes {
		if err := p.fleet.start(n, len(p.fleet.nodes)); err != nil {
			return err
		}
	}
	return p.until(timeout, "all nodes in one view", p.fleet.together)
}

// settle waits after the last fault until all nodes are in one view, and measures what they use.
func (p *play) settle() error {
	healed := time.Now()
	err := p.until(timeout, "all nodes in one view after the last fault", func() bool { return p.over || p.fleet.together() })
	if err != nil {
		return err
	}
	p.report.Settled = time.Since(healed)
	p.cfg.Log("the script has ended; all nodes were in one view %.1f s later, at step %d of %d", p.report.Settled.Seconds(), p.fleet.step(), p.cfg.Job.Epochs*p.cfg.Job.Steps())
	if err := p.until(2*time.Second, "", func() bool { return p.over }); err != nil || p.over {
		return err
	}
	p.report.After, err = p.fleet.usage()
	return err
}

// stall is the longest time without a step.
const stall = 90 * time.Second

// finish waits until the job and all processes have ended.
func (p *play) finish() error {
	step, since := p.fleet.step(), time.Now()
	for len(p.fleet.running()) > 0 {
		if err := p.until(time.Second, "", func() bool { return len(p.fleet.running()) == 0 }); err != nil {
			return err
		}
		if now := p.fleet.step(); now > step {
			step, since = now, time.Now()
		}
		if time.Since(since) > stall {
			return fmt.Errorf("no node has completed a step for %v, at step %d", stall, step)
		}
	}
	return p.until(0, "the end of all processes", func() bool { return len(p.fleet.ended) == 0 })
}

// look is how often conditions on the processes' output are checked. Processes print their progress five times a second.
const look = 100 * time.Millisecond

// until runs due tasks and handles processes that end, until done returns true or the timeout has passed. The latter is an
// error if what, a description of done, is not empty. Timeout 0 is no timeout.
func (p *play) until(timeout time.Duration, what string, done func() bool) error {
	tick := time.NewTicker(look)
	defer tick.Stop()
	deadline := time.Now().Add(timeout)
	for !done() {
		if timeout > 0 && time.Now().After(deadline) {
			if what == "" {
				return nil
			}
			return fmt.Errorf("waited for %s for %v", what, timeout)
		}
		var due <-chan time.Time
		if len(p.todo) > 0 {
			due = time.After(time.Until(p.todo[0].at))
		}
		select {
		case <-p.ctx.Done():
			return context.Cause(p.ctx)
		case gone := <-p.fleet.ended:
			if err := p.ended(gone); err != nil {
				return err
			}
		case <-due:
			next := p.todo[0]
			p.todo = p.todo[1:]
			if err := next.do(); err != nil {
				return err
			}
		case <-tick.C:
		}
	}
	return nil
}

// process reports whether a kind of fault acts on the process.
func (k Kind) process() bool { return slices.Contains([]Kind{Kill, OutOfMem, Clock, Freeze, Pause}, k) }

// class returns the class of a kind: a node has at most one fault of each class at a time, but any number of class "".
func (p *play) class(k Kind) Kind {
	switch {
	case k.process() || k == Starve && p.fleet.limits.cpu == nil: // by signals
		return Kill
	case k == LinkDown || k == Partition || k == OneWay || k == Delay || k == Loss:
		return ""
	}
	return k
}

// victim returns the node for a fault: the one that the fault names, or the next that can have it now; nil if there is none.
// At most half of the processes are killed or stopped at a time.
func (p *play) victim(f Fault) *node {
	nodes := p.fleet.nodes
	at := f.Node
	if c := p.fleet.coordinator(); f.Coordinator && c != nil {
		at = c.i
	}
	class, taken := p.class(f.Kind), 0
	for _, n := range nodes {
		if n.under[Kill] {
			taken++
		}
	}
	if class == Kill && taken >= len(nodes)/2 {
		return nil
	}
	for k := range nodes {
		n := nodes[(at+k)%len(nodes)]
		if n.runs() && n.now.Output().Ready != nil && !n.under[class] {
			return n
		}
	}
	return nil
}

// inject injects a fault now, or as soon as a node can have it.
func (p *play) inject(f Fault) error {
	n := p.victim(f)
	if n == nil {
		p.at(time.Now().Add(look), func() error { return p.inject(f) })
		return nil
	}
	c := p.fleet.coordinator()
	x := &Played{Fault: f, Victims: []string{n.id}, Start: time.Now(), WasCoordinator: n == c}
	switch {
	case f.Kind == Partition:
		x.Victims = nil
		for _, i := range f.side(n.i, len(p.fleet.nodes)) {
			x.Victims = append(x.Victims, nodeName(i))
		}
	case f.Kind == OneWay && f.Direction == Pair:
		x.Victims = append(x.Victims, nodeName(f.other(n.i, len(p.fleet.nodes))))
	}
	p.report.Played = append(p.report.Played, x)
	heal, err := p.apply(x, n)
	if err != nil {
		return fmt.Errorf("%s: %w", f, err)
	}
	class := p.class(f.Kind)
	if class != "" {
		n.under[class] = true
	}
	p.cfg.Log("%8.2f s  %s: %s", x.Start.Sub(p.report.Began).Seconds(), f, strings.Join(x.Victims, ", "))
	if f.Kind == Kill || f.Kind == Clock || f.Kind == OutOfMem {
		return nil // ended continues
	}
	p.at(x.Start.Add(f.Lasts), func() error {
		x.End = time.Now()
		delete(n.under, class)
		return heal()
	})
	return nil
}

// apply starts a fault.
func (p *play) apply(x *Played, n *node) (heal func() error, err error) {
	switch x.Kind {
	case Kill, Clock:
		n.fatal = x
		x.Start, err = n.now.Kill()
		return nil, err
	case Freeze, Pause:
		now := n.now
		return func() error { return now.Signal(syscall.SIGCONT) }, now.Signal(syscall.SIGSTOP)
	case OutOfMem:
		n.fatal = x
		if n.cleanup, err = p.fleet.limits.inject(x.Fault, n.i); err != nil {
			return nil, err
		}
		p.at(x.Start.Add(oomTimeout), func() error {
			if n.fatal != x || !n.now.Running() {
				return nil
			}
			x.Survived = true
			_, err := n.now.Kill()
			return err
		})
		return nil, nil
	case FullDisk, Starve:
		return p.fleet.limits.inject(x.Fault, n.i)
	}
	return p.fleet.network.inject(x.Fault, n.i)
}

// oomTimeout is how long the kernel has to kill a process that has no memory left.
const oomTimeout = 5 * time.Second

// ended handles the end of a process: the node has finished, or it is started again.
func (p *play) ended(gone *proc.Process) error {
	n := p.fleet.nodes[slices.IndexFunc(p.fleet.nodes, func(n *node) bool { return n.id == gone.ID })]
	if gone != n.now {
		panic("chaos: a process ended after the one that was started in its place")
	}
	again := 500 * time.Millisecond
	x := n.fatal
	switch result := gone.Output().Result; {
	case x != nil && gone.Signaled():
		x.Noticed = time.Now()
		again = x.Lasts
	case gone.Err() == nil && result != nil && result.Finished:
		p.over = true
		p.report.Outcomes = append(p.report.Outcomes, NodeOutcome{n.id, Outcome{result.ModelSHA256, result.StateSHA256, result.Step, result.Transition}})
		return nil
	case gone.Err() == nil && result != nil && strings.HasPrefix(result.Reason, "the run is finished"):
		p.over = true
		return nil
	default:
		p.problem("%s ended unexpectedly: %v%s", n.id, gone.Err(), reason(result))
	}
	if n.cleanup != nil {
		if err := n.cleanup(); err != nil {
			return err
		}
		n.cleanup = nil
	}
	p.at(time.Now().Add(again), func() error {
		if x != nil {
			x.End = time.Now()
			if x.Kind == Clock {
				n.clock = x.Amount
			}
		}
		delete(n.under, Kill)
		return p.fleet.start(n, 0)
	})
	return nil
}

func reason(r *train.Result) string {
	if r == nil {
		return ""
	}
	b, err := json.Marshal(struct{ Reason, Error string }{r.Reason, r.Error})
	if err != nil {
		return " " + err.Error()
	}
	return " " + string(b)
}
