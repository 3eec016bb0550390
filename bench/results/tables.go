package results

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/bench/allreduce"
	"github.com/dlnode/dlnode/bench/cluster"
	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/bench/lora"
	"github.com/dlnode/dlnode/bench/memory"
	"github.com/dlnode/dlnode/bench/nodes"
	"github.com/dlnode/dlnode/bench/training"
)

// The pages that have tables, relative to the directory docs.
const (
	resultsPage = "results.md"
	speedPage   = "../bench/speed.md"
	nodesPage   = "../bench/experiments.md"
)

// pageTable is a table of a page.
type pageTable struct {
	page, name string
	measure    func(context.Context) (*table.Table, error)
}

// tables lists the speed tables in the order of their measurement.
func (r *runner) tables() []pageTable {
	oneProcess := firstTable(r, speedPage, "one-process", training.Command,
		"-python", r.python, "-jax", r.python, "-beside", "fit,int8", "-rounds", "1", "-seconds", "3")
	return []pageTable{
		{resultsPage, "time-to-score", r.timeToScore},
		{nodesPage, "peer-steps", r.peerSteps},
		{nodesPage, "efficiency", r.efficiency},
		{nodesPage, "two-nodes", r.twoNodes},
		firstTable(r, nodesPage, "many-nodes", nodes.Command),
		firstTable(r, resultsPage, "all-reduce", allreduce.Command, "-python", r.python),
		oneProcess,
		abridged(oneProcess, resultsPage),
		firstTable(r, resultsPage, "lora", lora.Command, "-python", r.python, "-steps", "10", "-rounds", "3"),
		firstTable(r, nodesPage, "memory", memory.Command),
		firstTable(r, resultsPage, "recovery", nodes.Recovery),
	}
}

// firstTable returns a table of a page that is the first one of a command.
func firstTable[R harness.Result](r *runner, page, name string, c harness.Command[R], args ...string) pageTable {
	return pageTable{page, name, func(ctx context.Context) (*table.Table, error) {
		result, err := measure(ctx, r, name, c, args...)
		if err != nil {
			return nil, err
		}
		return result.Tables()[0], nil
	}}
}

// abridged returns a table for another page. Of consecutive rows with the same name, it has only the first.
func abridged(full pageTable, page string) pageTable {
	return pageTable{page, full.name, func(ctx context.Context) (*table.Table, error) {
		t, err := full.measure(ctx)
		if err != nil {
			return nil, err
		}
		t.Rows = slices.CompactFunc(t.Rows, func(a, b []string) bool { return a[0] == b[0] })
		return t, nil
	}}
}

// example is a job of examples/ and of examples/cluster/, with the median number of steps that each takes to a validation score. These
// are the same on every machine; the command steps counts them.
type example struct {
	name, score            string
	batch                  int // of one machine
	alone, cluster, totals int // steps of one machine, of eight, and of the whole job of eight
}

var examples = []example{
	{"mnist-cnn", "accuracy 0.989", 32, 2321, 420, 2532},
	{"imdb-lstm", "accuracy 0.86", 32, 625, 225, 1256},
	{"cats-vs-dogs", "accuracy 0.70", 20, 560, 280, 2000},
	{"shakespeare", "loss 1.83", 12, 1200, 400, 400},
}

func (e example) clusterJob() string { return "../examples/cluster/" + e.name + ".yaml" }

// link is the network of eight machines.
type link struct{ rate, latency string }

var fast, slow = link{"1gbit", "100us"}, link{"100mbit", "10ms"}

// onLink measures eight machines. The first of the runs is that to the score, and the second is the whole job.
func (r *runner) onLink(ctx context.Context, e example, l link) (cluster.Comparison, error) {
	return measure(ctx, r, e.name+"-"+l.rate, cluster.Command,
		"-updates", "1", "-steps", fmt.Sprint(e.cluster, ",", e.totals), "-link", l.rate, "-latency", l.latency, e.clusterJob())
}

func (r *runner) timeToScore(ctx context.Context) (*table.Table, error) {
	t := table.New("example, validation score", "one machine: steps", "time", "eight machines: steps", "time", "speedup")
	for _, e := range examples {
		one, err := measure(ctx, r, e.name+"-alone", cluster.Command, "-mode", "alone", "-set", fmt.Sprintf("batch: {global: %d}", e.batch), "../examples/"+e.name+".yaml")
		if err != nil {
			return nil, err
		}
		eight, err := r.onLink(ctx, e, fast)
		if err != nil {
			return nil, err
		}
		times := cluster.Times{One: time.Duration(e.alone) * one.Step.One, Cluster: eight.Runs[0].Training.Cluster}
		t.Add(e.name+", "+e.score, e.alone, table.Seconds(times.One, 1), e.cluster, table.Seconds(times.Cluster, 1), table.Bold(table.Fixed(times.Speedup(), 1)))
	}
	return t, nil
}

// peerSteps has the time of a step for each of PyTorch's methods, and how many of them fit into dlnode's time to the score.
func (r *runner) peerSteps(ctx context.Context) (*table.Table, error) {
	t := table.New("example", "dlnode", "DDP", "fp16 hook", "PowerSGD", "local SGD", "DiLoCo")
	for _, e := range examples {
		eight, err := r.onLink(ctx, e, fast)
		if err != nil {
			return nil, err
		}
		torch, err := measure(ctx, r, e.name+"-torch", cluster.Torch,
			"-python", r.python, "-gain", fmt.Sprint(eight.Gains.Cluster), e.clusterJob())
		if err != nil {
			return nil, err
		}
		ours := eight.Runs[0].Training.Cluster
		cell := func(step time.Duration) string {
			return fmt.Sprintf("%s (%.0f)", table.Millis(step, 1), float64(ours)/float64(step))
		}
		t.Add(e.name, cell(ours/time.Duration(e.cluster)))
		for _, method := range []string{"ddp", "fp16", "powersgd", "local", "diloco"} {
			if torch.Step(method) == 0 {
				return nil, fmt.Errorf("%s: PyTorch's method %s was not measured", e.name, method)
			}
			t.Extend(cell(torch.Step(method)))
		}
	}
	return t, nil
}

func (r *runner) efficiency(ctx context.Context) (*table.Table, error) {
	t := table.New("example, steps", "1 Gbit/s: local step", "end of a round", "efficiency", "100 Mbit/s, 10 ms: end of a round", "efficiency")
	for _, e := range examples[:3] {
		t.Add(fmt.Sprint(e.name, ", ", e.totals))
		for _, l := range []link{fast, slow} {
			c, err := r.onLink(ctx, e, l)
			if err != nil {
				return nil, err
			}
			if l == fast {
				t.Extend(table.Millis(c.LocalStep, 1))
			}
			t.Extend(table.Millis(c.RoundEnd, 1), table.Bold(table.Percent(c.Efficiency(c.Runs[1].Training))))
		}
	}
	return t, nil
}

// twoNodes has the speedup of two unscaled nodes over one, with sync and without it, for the networks in cluster/nets.
func (r *runner) twoNodes(ctx context.Context) (*table.Table, error) {
	t := table.New("link, mode", "MLP", "wide MLP", "MNIST CNN", "LSTM", "character model")
	for _, mode := range []struct{ name, flag, value string }{
		{"sync", "-set", "sync: {virtual_workers: 2, local_steps: 50}"},
		{"standby", "-mode", "standby"},
	} {
		t.Add("100 Mbit/s, " + mode.name)
		for _, net := range []string{"mlp", "widemlp", "mnistcnn", "lstm", "characters"} {
			c, err := measure(ctx, r, net+"-"+mode.name, cluster.Command, "-machines", "2", "-unscaled", "-link", "100mbit", "-latency", "0",
				"-set", "batch: {global: 128, microbatch: 64}", mode.flag, mode.value, "cluster/nets/"+net+".yaml")
			if err != nil {
				return nil, err
			}
			cell := table.Fixed(c.Step.Speedup(), 2)
			if c.Choice != nil {
				cell += fmt.Sprintf(" (%v)", c.Choice)
			}
			t.Extend(cell)
		}
	}
	return t, nil
}
