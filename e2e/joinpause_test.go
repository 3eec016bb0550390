//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

var (
	joins = flag.Int("joins", 0, "number of nodes that join, one after another (default 1, with -full 20)")
	units = flag.Int("units", 0, "units of the model's wide layer, with a thousand parameters each (default 1000, with -full 19300)")
	rate  = flag.String("rate", "", "bandwidth of each node's link in tc's notation, such as 1gbit: nodes get network namespaces (needs root); default: loopback")
)

// A joining node copies the state while the others keep training.
func TestAJoinPausesTheOthersForOneStepAtMost(t *testing.T) {
	longtest.Only(t)
	n := network{samples: 2000, features: 1024, units: 1000, epochs: 10000, global: 32, micro: 8, every: 1000000}
	count := 1
	if *full {
		n.units, count = 19300, 20 // 20 million parameters
	}
	if *joins > 0 {
		count = *joins
	}
	if *units > 0 {
		n.units = *units
	}
	f := newFleet(t, n.job("joins"))
	at := func(int) options { return options{} }
	if *rate != "" {
		at = links(t, *rate, 4)
	}
	for i := range 3 {
		o := at(i)
		o.expect = 3
		f.start(fmt.Sprintf("node-%d", i+1), o)
	}
	f.reach(8)
	var started, ended []time.Time // of the joining nodes
	for i := range count {
		started = append(started, time.Now())
		p := f.start(fmt.Sprintf("late-%d", i+1), at(3))
		member := f.node("node-1") // the new node may still be behind when it is in the view
		member.await("a view with the new node", func(o proc.Output) bool { return o.Progress.World == 4 })
		f.reach(member.progress().Step + 2)
		p.kill()
		<-p.Done()
		ended = append(ended, time.Now())
		f.reach(f.node("node-1").progress().Step + 5)
	}
	for _, p := range f.running() {
		p.kill()
		<-p.Done()
	}
	all := f.journals()
	first := all[slices.IndexFunc(all, func(i proc.Incarnation) bool { return i.Node == "node-1" })]
	usual, copying, pauses := joinGaps(first, started, ended)
	step := proc.Quantile(usual, 0.5)
	t.Logf("a step of three nodes: %s", proc.Summary(usual))
	t.Logf("a step of three nodes while a fourth copies: %s", proc.Summary(copying))
	t.Logf("pause when a node joined, beyond a usual step: %s; in steps: p50 %.2f, p99 %.2f, max %.2f", proc.Summary(pauses),
		proc.Quantile(pauses, 0.5).Seconds()/step.Seconds(), proc.Quantile(pauses, 0.99).Seconds()/step.Seconds(), proc.Quantile(pauses, 1).Seconds()/step.Seconds())
	if len(pauses) != count {
		t.Errorf("%d nodes joined, the journal has %d", count, len(pauses))
	}
	if *full && proc.Quantile(pauses, 0.99) > step {
		t.Errorf("a join costs more than a step")
	}
}

// joinGaps returns the times between steps in the journal of a node that ran all the time: while no node was joining, while
// one was copying, and how much longer than usual the first step with a joined node took.
func joinGaps(i proc.Incarnation, started, ended []time.Time) (usual, copying, pauses []time.Duration) {
	var at time.Time
	var world int
	var entered []time.Duration
	i.Steps(func(r journal.Record) {
		gap := r.Time.Sub(at)
		switch {
		case r.Kind != "update" || at.IsZero() || r.Step < 4:
		case r.World == 4 && world == 3:
			entered = append(entered, gap)
		case r.World != 3 || world != 3:
		case within(r.Time, started, ended):
			copying = append(copying, gap)
		default:
			usual = append(usual, gap)
		}
		if at = r.Time; r.Kind == "update" { // an epoch may end right after the join
			world = r.World
		}
	})
	for _, gap := range entered {
		pauses = append(pauses, max(0, gap-proc.Quantile(usual, 0.5)))
	}
	return usual, copying, pauses
}

// within reports whether a moment lies in one of some spans, or in the second after it.
func within(at time.Time, begins, ends []time.Time) bool {
	for i := range begins {
		if at.After(begins[i]) && at.Before(ends[i].Add(time.Second)) {
			return true
		}
	}
	return false
}

// links gives each node a network namespace with a link of a rate. It returns the options to start the i-th node with.
func links(t *testing.T, rate string, nodes int) func(i int) options {
	t.Helper()
	n, err := proc.NewNamespaces(nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	for i := range nodes {
		if err := n.Limit(i, rate, "512kb"); err != nil {
			t.Fatal(err)
		}
	}
	return func(i int) options {
		return options{through: append(n.Exec(i), program), more: []string{"--bind", n.IP(i) + ":7946", "--insecure"}}
	}
}
