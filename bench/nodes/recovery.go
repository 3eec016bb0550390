package nodes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// secret makes the nodes use TLS, as those of a real cluster do.
const secret = "a secret for this benchmark only"

// Recovery measures the time from a fault until the remaining nodes complete a step, on the loopback interface. Each fault has a new cluster.
var Recovery = harness.Command[Recoveries]{
	Name: "recovery", Summary: "the time from a killed or frozen node to the next step",
	Flags: func(flags *flag.FlagSet) harness.Measure[Recoveries] {
		var dlnode harness.Program
		dlnode.Flag(flags)
		kills, freezes := flags.Int("kills", 20, "number of kills"), flags.Int("freezes", 3, "number of freezes")
		return func(ctx context.Context, env *harness.Env) (r Recoveries, err error) {
			if err := errors.Join(dlnode.Build(ctx, "dlnode"), env.Write("job.yaml", jobText, 100_000, "")); err != nil {
				return r, err
			}
			for i := range *kills + *freezes {
				f, times := fault{syscall.SIGKILL, 3 + i%2, i % 3, 1 + i/2%2}, &r.Kills
				if i >= *kills {
					f, times = fault{syscall.SIGSTOP, 3, i % 3, 1}, &r.Freezes
				}
				took, err := f.measure(ctx, env, dlnode)
				if err != nil {
					return r, fmt.Errorf("fault %d: %w", i+1, err)
				}
				*times = append(*times, took)
			}
			return r, nil
		}
	},
}

// Recoveries is the result of Recovery.
type Recoveries struct{ Kills, Freezes []time.Duration }

// Tables returns a row for each kind of fault. There are too few faults for a high percentile.
func (r Recoveries) Tables() []*table.Table {
	t := table.New("fault", "median", "maximum", "faults measured")
	add := func(name string, times []time.Duration) {
		if len(times) > 0 {
			t.Add(name, table.Millis(rig.Median(times), 0), table.Millis(slices.Max(times), 0), len(times))
		}
	}
	add("`kill -9` of one or two of three or four processes", r.Kills)
	add("a frozen process (SIGSTOP)", r.Freezes)
	return []*table.Table{t}
}

// fault is a signal to some nodes of a cluster, from the first victim on. Node 0 is the coordinator.
type fault struct {
	signal                syscall.Signal
	nodes, first, victims int
}

func (f fault) measure(ctx context.Context, env *harness.Env, dlnode harness.Program) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, rig.Timeout)
	defer cancel()
	var open harness.Closers
	defer open.Close(&err)
	dir, err := os.MkdirTemp(env.Dir, "run-")
	if err != nil {
		return 0, err
	}
	var nodes []*rig.Process
	var join []string
	for i := range f.nodes {
		n := rig.Node{Name: nodeName(i), Dir: dir, Program: string(dlnode), Job: env.Path("job.yaml"), Expect: f.nodes, Join: join}
		n.Secret = secret
		p, gossip, err := harness.OnLoopback(ctx, n, &open)
		if err != nil {
			return 0, err
		}
		nodes, join = append(nodes, p), append(join, gossip)
	}
	nodes = slices.Concat(nodes[f.first:], nodes[:f.first])
	survivor := nodes[f.nodes-1]
	if err := survivor.Await(ctx, func(o rig.Output) bool { return o.Progress.World == f.nodes && o.Progress.Step > 100 }); err != nil {
		return 0, err
	}
	at := time.Now()
	for _, p := range nodes[:f.victims] {
		if err := p.Signal(f.signal); err != nil {
			return 0, err
		}
	}
	// The time is taken from the journals, since progress is printed only now and then. A node that leaves has written all of its journal.
	if err := survivor.Await(ctx, func(o rig.Output) bool { return o.Progress.World == f.nodes-f.victims }); err != nil {
		return 0, err
	}
	before := survivor.Output().Progress.Step
	if err := survivor.Await(ctx, func(o rig.Output) bool { return o.Progress.Step > before }); err != nil {
		return 0, err
	}
	if err := errors.Join(survivor.Signal(syscall.SIGTERM), survivor.Wait(ctx)); err != nil {
		return 0, err
	}
	timeline, err := journal.ReadTimeline(dir)
	if err != nil {
		return 0, err
	}
	return pauseAfter(timeline, at, f.nodes)
}

// pauseAfter returns the time from a fault in a cluster of n nodes until fewer nodes have completed a step.
func pauseAfter(t *journal.Timeline, fault time.Time, n int) (time.Duration, error) {
	for _, r := range t.Records {
		if r.T == "step" && r.World < n && r.Time.After(fault) {
			return r.Time.Sub(fault), nil
		}
	}
	return 0, errors.New("no step was completed without the nodes that failed")
}

func nodeName(i int) string { return fmt.Sprintf("node-%03d", i+1) }
