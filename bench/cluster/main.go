// Command cluster measures real nodes in a scale model of a cluster: N machines of 8 cores on a link of X.
//
//	cd bench && go build -o /tmp/cluster ./cluster
//	sudo /tmp/cluster -machines 8 -link 100mbit -latency 10ms JOB.yaml    # the cluster against one machine
//	sudo /tmp/cluster -python PYTHON JOB.yaml                             # PyTorch on the same machines
//	/tmp/cluster -until accuracy=0.989 JOB.yaml                           # the steps to a validation score
//	sudo /tmp/cluster -table                                              # two unscaled nodes, five networks
//
// A node is `dlnode run` with one thread, in a network namespace and a cgroup that gives it a share of a CPU. If 0.2 CPUs stand
// for 8 cores, the model is 40 times slower than the machines. So its links are 40 times slower, their latency is 40 times
// longer, and the nodes' clock runs 40 times slower, with all their timeouts. The times in the nodes' journals are then those of
// the machines. ../README.md says what the model leaves out.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// options holds the flags.
type options struct {
	bench
	model
	table
	until                 target
	steps                 []uint64
	python, pythonArgs    string
	unscaled, keep        bool
	doTable, doWhole      bool
	doStandby, doBaseline bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if err := parseFlags().run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func parseFlags() *options {
	o := &options{model: model{link: 1e9}, table: table{
		nets: []string{"mlp", "widemlp", "mnistcnn", "lstm", "characters"}, modes: []string{"sync", "standby"}, links: []rate{1e9, 1e8}, changes: jobFile{},
	}}
	flag.IntVar(&o.machines, "machines", 8, "number of machines")
	flag.IntVar(&o.cores, "cores", 8, "cores of each machine")
	flag.Var(&o.link, "link", "`rate` of each machine's link, such as 100mbit")
	flag.DurationVar(&o.latency, "latency", 100*time.Microsecond, "latency between two machines, one way")
	flag.Float64Var(&o.slow, "slow", 1, "speed of the last machine, such as 0.5")
	flag.Float64Var(&o.share, "share", 0, "share of a CPU that stands for a machine (default what leaves a fifth of each CPU free)")
	flag.DurationVar(&o.quota, "quota", 4*time.Millisecond, "CPU time of a node in each period of its quota")
	flag.BoolVar(&o.unscaled, "unscaled", false, "no scale model: a machine is one thread without a quota")
	flag.Var(o.changes, "set", "top-level `fields` that replace those of the job, such as 'sync: {virtual_workers: 8}'; may be repeated")
	listFlag(&o.steps, "steps", "show the time of the run at these `steps` (default its last)", func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) })

	flag.Var(&o.until, "until", "measure no time: train in this process until a validation `score`, such as accuracy=0.989")
	flag.BoolVar(&o.doWhole, "whole", false, "measure the whole run, or up to -steps, instead of computing it from a window")
	flag.BoolVar(&o.doStandby, "standby", false, "let nodes go on standby, and measure the steps after that")
	flag.BoolVar(&o.doBaseline, "alone", false, "measure only one machine without sync")
	flag.StringVar(&o.python, "python", "", "measure PyTorch instead of dlnode, with this `interpreter`")
	flag.StringVar(&o.pythonArgs, "python-args", "", "further `arguments` of peers/speed.py")
	flag.BoolVar(&o.doTable, "table", false, "measure two unscaled nodes against one, for several networks; takes no job")
	listFlag(&o.nets, "nets", "`networks` of -table (default "+strings.Join(o.nets, ",")+")", oneOf(o.nets...))
	listFlag(&o.modes, "modes", "`modes` of -table: sync; without sync, standby or exact, in which both nodes train (default sync,standby)", oneOf("sync", "standby", "exact"))
	listFlag(&o.links, "links", "`rates` of -table (default 1gbit,100mbit)", func(s string) (r rate, err error) { err = r.Set(s); return r, err })

	flag.IntVar(&o.updates, "updates", 3, "minimum number of steps, or of rounds of full length, in a window")
	flag.DurationVar(&o.duration, "duration", 3*time.Second, "minimum duration of a window on this computer")
	flag.IntVar(&o.settle, "settle", 0, "number of steps, or of rounds of full length, that the cluster takes before its window")
	flag.DurationVar(&o.patience, "patience", 15*time.Second, "how long the machines may take to put a node on standby")
	flag.BoolVar(&o.keep, "keep", false, "keep the nodes' directories and logs")
	flag.Parse()

	if o.unscaled {
		o.share = 0
	} else if o.share == 0 {
		o.share = defaultShare(max(1, o.machines), runtime.NumCPU())
	}
	return o
}

// listFlag defines a flag whose values are separated by commas.
func listFlag[T any](list *[]T, name, usage string, parse func(string) (T, error)) {
	flag.Func(name, usage, func(text string) error {
		*list = nil
		for word := range strings.SplitSeq(text, ",") {
			v, err := parse(word)
			if err != nil {
				return err
			}
			*list = append(*list, v)
		}
		return nil
	})
}

func oneOf(allowed ...string) func(string) (string, error) {
	return func(word string) (string, error) {
		if !slices.Contains(allowed, word) {
			return "", fmt.Errorf("%q is not one of %s", word, strings.Join(allowed, ", "))
		}
		return word, nil
	}
}

func (o *options) check() error {
	kinds := slices.DeleteFunc([]bool{o.doTable, o.doWhole, o.doStandby, o.doBaseline, o.python != "", o.until.metric != ""}, func(set bool) bool { return !set })
	switch {
	case len(kinds) > 1:
		return errors.New("-table, -whole, -standby, -alone, -python and -until exclude each other")
	case o.doTable && flag.NArg() != 0, !o.doTable && flag.NArg() != 1:
		return errors.New("want one job file after the flags, or -table")
	case o.updates < 1 || o.settle < 0 || slices.Contains(o.steps, 0):
		return errors.New("-updates and -steps must be at least 1, and -settle at least 0")
	case o.until.metric != "":
		return nil
	case os.Geteuid() != 0:
		return errors.New("namespaces and cgroups need root")
	case o.doTable:
		return nil
	}
	return o.validate()
}

func (o *options) run(ctx context.Context) (err error) {
	if err := o.check(); err != nil {
		return err
	}
	if o.until.metric != "" {
		return o.runJob(ctx, flag.Arg(0))
	}
	if o.dir, err = os.MkdirTemp("", "bench-cluster-"); err != nil {
		return err
	}
	if o.keep {
		fmt.Fprintln(os.Stderr, "the runs are in", o.dir)
	} else {
		defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	}
	if o.python == "" {
		if o.program, err = build(ctx, o.dir); err != nil {
			return err
		}
	}
	return watchLoad(func() error {
		if o.doTable {
			return o.table.run(ctx, &o.bench)
		}
		return o.runJob(ctx, flag.Arg(0))
	})
}

func (o *options) runJob(ctx context.Context, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f := jobFile{}
	if err := f.Set(string(text)); err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	maps.Copy(f, o.changes)
	if o.until.metric != "" {
		return o.until.count(ctx, f)
	}
	if o.python != "" {
		j, err := f.parse()
		if err != nil {
			return err
		}
		return o.torch(ctx, o.model, j, o.python, strings.Fields(o.pythonArgs))
	}
	c, err := newComparison(ctx, &o.bench, o.model, f, o.steps)
	switch {
	case err != nil:
		return err
	case o.doBaseline:
		c.onlyAlone()
		return nil
	case o.doWhole:
		return c.whole(ctx)
	case o.doStandby:
		return c.free(ctx)
	}
	return c.window(ctx)
}
