//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// play is the state of a script that is being played.
type play struct {
	cfg    Config
	ctx    context.Context
	fleet  *fleet
	bed    *testbed // set by run
	todo   []task   // by time
	over   bool     // a node has finished the job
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

// errTooShort means that the job has ended before the script.
var errTooShort = errors.New("the job ended before the script")

// calm is how long the nodes train without faults, before the script and after it.
const calm = 2 * time.Second

// run plays the script, from the start of the nodes to the end of the job.
func (p *play) run(script Script, bed *testbed) (err error) {
	p.bed = bed
	if err := p.await("all nodes in one view", p.fleet.together); err != nil {
		return err
	}
	if err := p.wait(calm); err != nil {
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
	if err := p.until(func() bool { return len(p.todo) == 0 || p.over }); err != nil {
		return err
	}
	p.report.Took = time.Since(began)
	if p.over && len(p.report.Problems) == 0 {
		return errTooShort
	}
	if p.over {
		p.todo = nil
		return p.finish()
	}
	if err := p.settle(); err != nil {
		return err
	}
	return p.finish()
}

// settle waits after the last fault until all nodes are in one view, and measures what they use.
func (p *play) settle() error {
	healed := time.Now()
	err := p.await("all nodes in one view after the last fault", func() bool { return p.over || p.fleet.together() })
	if err != nil {
		return err
	}
	p.report.Settled = time.Since(healed)
	p.cfg.Log("the script has ended; all nodes were in one view %.1f s later, at step %d of %d", p.report.Settled.Seconds(), p.fleet.step(), p.cfg.Job.Epochs*p.cfg.Job.Steps())
	if err := p.wait(calm); err != nil || p.over {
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
	err := p.until(func() bool {
		if now := p.fleet.step(); now > step {
			step, since = now, time.Now()
		}
		return p.fleet.alive == 0 || time.Since(since) > stall
	})
	if err == nil && p.fleet.alive > 0 {
		return fmt.Errorf("no node has completed a step for %v, at step %d", stall, step)
	}
	return err
}

// wait plays for a while, or until the job is over.
func (p *play) wait(d time.Duration) error {
	end := time.Now().Add(d)
	return p.until(func() bool { return p.over || time.Now().After(end) })
}

// await plays until something has happened that should happen soon.
func (p *play) await(what string, happened func() bool) error {
	end, ok := time.Now().Add(rig.Timeout), false
	err := p.until(func() bool {
		ok = happened()
		return ok || time.Now().After(end)
	})
	if err == nil && !ok {
		return fmt.Errorf("waited for %s for %v", what, rig.Timeout)
	}
	return err
}

// look is how often conditions on the processes' output are checked. Processes print their progress five times a second.
const look = 100 * time.Millisecond

// until runs due tasks and handles processes that end, until done returns true.
func (p *play) until(done func() bool) (err error) {
	for err == nil && !done() {
		var due <-chan time.Time
		if len(p.todo) > 0 {
			due = time.After(time.Until(p.todo[0].at))
		}
		select {
		case <-p.ctx.Done():
			err = context.Cause(p.ctx)
		case n := <-p.fleet.ended:
			p.fleet.alive--
			err = p.ended(n)
		case <-due:
			next := p.todo[0]
			p.todo = p.todo[1:]
			err = next.do()
		case <-time.After(look):
		}
	}
	return err
}

// class returns the class of a kind: a node has at most one fault of each class at a time, but any number of class "".
func (p *play) class(k Kind) Kind {
	switch k {
	case Kill, OutOfMem, Clock, Blackout, Freeze, Pause, Unread: // with unread output, an exit would go unnoticed
		return Kill
	case LinkDown, Partition, OneWay, Delay, Loss:
		return ""
	case Expiry: // a node that starts with a rejected key exits
		return Kill
	case Starve:
		if p.bed.cannot[OutOfMem] != nil { // without cgroups, signals starve a process
			return Kill
		}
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
	x := &Played{Fault: f, victim: n.i, Victims: nodeNames(f.affected(n.i, len(p.fleet.nodes))), Start: time.Now(), WasCoordinator: n == p.fleet.coordinator()}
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
	if n.fatal == x {
		n.cleanup = heal
		return nil // ended continues
	}
	p.at(x.Start.Add(f.Lasts), func() error {
		x.End = time.Now()
		delete(n.under, class)
		return heal()
	})
	return nil
}

// apply starts a fault, which is in the report. heal must be called after its End is set.
func (p *play) apply(x *Played, n *node) (heal func() error, err error) {
	switch x.Kind {
	case Blackout:
		p.at(x.Start.Add(blackoutTime), throttle(p.bed.gateways()...))
		fallthrough
	case Kill, Clock:
		n.fatal = x
		x.Start, err = n.now.Kill()
		return nil, err
	case Freeze, Pause:
		now := n.now
		return func() error { return now.Signal(syscall.SIGCONT) }, now.Signal(syscall.SIGSTOP)
	case OutOfMem:
		n.fatal = x
		p.at(x.Start.Add(oomTimeout), func() error {
			if n.fatal != x || !n.now.Running() {
				return nil
			}
			x.Survived = true
			_, err := n.now.Kill()
			return err
		})
		return n.exhaust(n.now)
	case Unread:
		now := n.now
		heal = func() error {
			now.UnblockOutput()
			return nil
		}
		return heal, now.BlockOutput()
	case FullDisk:
		return n.fill()
	case Throttle:
		return throttle(n.gateway), nil
	case Outage:
		return throttle(p.bed.gateways()...), nil
	case Expiry:
		return n.gateway.expire(), nil
	case Starve:
		return n.starve(n.now, x.Amount)
	}
	setLinks := func() error {
		return p.bed.impair(slices.DeleteFunc(slices.Clone(p.report.Played), func(y *Played) bool { return !y.End.IsZero() }))
	}
	return setLinks, setLinks()
}

// oomTimeout is how long the kernel has to kill a process that has no memory left.
const oomTimeout = 5 * time.Second

// isFinal reports whether an exit code fails the whole Job of deploy/k8s, so that nothing would restart the node.
func isFinal(code int) bool { return code >= 2 && code <= 5 }

// ended handles the end of a process: the node has finished, or it is started again.
func (p *play) ended(n *node) error {
	if err := n.clean(); err != nil {
		return err
	}
	gone, x, again := n.now, n.fatal, 500*time.Millisecond
	switch result := gone.Output().Result; {
	case x != nil && gone.Signaled():
		x.Noticed = time.Now()
		again = x.Lasts
	case gone.Err() == nil && result != nil && result.Finished:
		p.over = true
		p.report.Outcomes = append(p.report.Outcomes, NodeOutcome{n.id, rig.OutcomeOf(*result)})
		return nil
	case gone.Err() == nil && result != nil && strings.HasPrefix(result.Reason, "the run is finished"):
		p.over = true
		return nil
	case isFinal(gone.ExitCode()):
		return fmt.Errorf("%s ended with a code after which no supervisor restarts it: %w", n.id, gone.Err())
	case result != nil:
		p.problem("%s ended unexpectedly: %v; reason %q, error %q", n.id, gone.Err(), result.Reason, result.Error)
	default:
		p.problem("%s ended unexpectedly: %v", n.id, gone.Err())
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
