package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// change is a view change.
type change struct {
	name  string
	from  uint64 // version at which it begins
	nodes int    // before it
	after int    // after it, without further deaths; 0 for the end of the run
	begin func(c *Cluster)
}

var changes = []change{
	{"join", 1, 3, 4, func(c *Cluster) { c.start("node-4", 0) }},
	{"loss", 1, 4, 3, func(c *Cluster) { c.process("node-4").kill(killed) }},
	{"loss-of-the-coordinator", 1, 4, 3, func(c *Cluster) { c.process("node-1").kill(powerLoss) }},
	{"leave", 1, 4, 3, func(c *Cluster) { c.process("node-4").leave() }},
	{"end", 8, 3, 0, func(*Cluster) {}},
}

// point is the moment of a crash during a view change.
type point struct {
	change change
	victim string
	index  int  // of the victim's event or effect (see hook.go) that it does not survive
	after  bool // the crash comes right after it, not before
	how    killMode
}

func (pt point) String() string {
	when := "before"
	if pt.after {
		when = "after"
	}
	return fmt.Sprintf("%s/%s dies %s effect %d", pt.change.name, pt.victim, when, pt.index)
}

// The coordinator, an ordinary member, the joining node and its donor are killed right before each event and effect of a
// view change: messages, pings, facts, frames, groups, copies, attempts, endings. For every fourth, they are also killed right after it.
func TestANodeMayDieAtAnyPointOfAViewChange(t *testing.T) {
	t.Parallel()
	var points []point
	for i, ch := range changes {
		coordinator := "node-1"
		if ch.name == "loss-of-the-coordinator" {
			coordinator = "node-2"
		}
		victims := []string{coordinator, "node-3"}
		if ch.name == "join" {
			victims = []string{coordinator, "node-2", "node-4"}
		}
		for j, victim := range victims {
			events := eventsOf(t, ch, victim)
			t.Logf("%s: %s has %d events and effects, from %s to %s", ch.name, victim, len(events), events[0], events[len(events)-1])
			for n := range events {
				pt := point{ch, victim, n, false, killed}
				if (n+i+j)%3 == 0 {
					pt.how = powerLoss
				}
				points = append(points, pt)
				if n%4 == 0 {
					pt.after = true
					points = append(points, pt)
				}
			}
		}
	}
	t.Logf("%d points", len(points))
	w := shortWorkload(t)
	sample := longtest.Or(13, 1) // every 13th point, or all
	onAllCores(len(points)/sample, func(i int) (more bool) {
		pt := points[i*sample]
		if r := runScript(options(w, pt.change), pt.play); r.Failure != nil {
			o := options(w, pt.change)
			o.Trace = true
			t.Errorf("%s: %v\n%s", pt, r.Failure, tail(runScript(o, pt.play).Trace, *traceLines))
		}
		return true
	})
}

func options(w *Workload, ch change) Options {
	o := quietOptions(uint64(len(ch.name)), w, ch.nodes)
	o.Compute = 150 * time.Millisecond // few steps during a change
	return o
}

// eventsOf runs a view change without a crash. It returns the events and effects of a node during the change.
func eventsOf(t *testing.T, ch change, victim string) (events []string) {
	mustRun(t, options(shortWorkload(t), ch), func(c *Cluster) {
		events = nil
		c.begin(0)
		c.awaitVersion(ch.from)
		c.observe(func(who *process, e any) {
			if who.id == victim {
				events = append(events, kindOf(e))
			}
		})
		ch.begin(c)
		c.awaitView(ch.after)
		to := c.maxVersion() + 1
		c.await(time.Minute, "a version of all nodes", func() bool {
			return !c.anyRunning(func(p *process) bool { return p.version < to })
		})
		c.hook = nil
	})
	kinds := []string{"allreduce.GroupConfig", "allreduce.Op", "allreduce.Frame", "*step.Attempt", "replica.Committed"}
	if ch.after == 0 {
		kinds = []string{"allreduce.Op", "allreduce.Frame", "*step.Attempt", "replica.Committed", "*checkpoint.Snapshot"}
	}
	switch {
	case victim == "node-4":
		kinds = append(kinds, "wire.FollowRequest", "Ack")
	case victim == "node-2" && ch.name == "join":
		kinds = append(kinds, "sim.pieceServed")
	case ch.after > 0 && victim != "node-3": // the coordinator
		kinds = append(kinds, "Start")
	}
	for _, kind := range kinds {
		if !slices.Contains(events, kind) {
			t.Errorf("%s: %s has no %s", ch.name, victim, kind)
		}
	}
	return events
}

// kindOf names an event or effect: the kind of a sent message, the type of anything else.
func kindOf(e any) string {
	if m, ok := e.(sentMessage); ok {
		word, _, _ := strings.Cut(msgText(m.Msg), "(")
		return word
	}
	return fmt.Sprintf("%T", e)
}

// play runs the view change with the crash.
func (pt point) play(c *Cluster) {
	c.begin(0)
	c.awaitVersion(pt.change.from)
	var p *process
	n := 0
	c.observe(func(who *process, e any) {
		if who.id != pt.victim {
			return
		}
		p = who
		switch {
		case n == pt.index && !pt.after:
			p.kill(pt.how)
		case n == pt.index:
			c.after(0, func() { p.kill(pt.how) })
		}
		n++
	})
	pt.change.begin(c)
	c.await(time.Minute, "the death", func() bool { return p != nil && !p.alive && p.exit == nil })
	c.hook = nil
	c.await(time.Minute, "a view of the others", func() bool {
		return c.inOneView() && !c.anyRunning(func(p *process) bool { return p.leaving })
	})
}
