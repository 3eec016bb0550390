package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

func newBenchCommand(m *Main) *cobra.Command {
	return group("bench", "Benchmark the network and the training steps of a job",
		newBenchAllreduceCommand(m), newBenchLinkCommand(m), newBenchStepCommand(m), newBenchWorkerCommand(m))
}

// conductCommand has the flags that bench allreduce and bench link share. They say which processes are measured.
type conductCommand struct {
	*Main
	workers    []string
	secretFile string
	threads    int
	json       string
	time       time.Duration
}

func (cmd *conductCommand) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringSliceVar(&cmd.workers, "workers", nil, "`host:port` of each 'dlnode bench worker' to measure, comma-separated (default new local processes)")
	fl.StringVar(&cmd.secretFile, "secret-file", "", "`file` with the secret of the workers (default the environment variable DLNODE_SECRET)")
	fl.IntVar(&cmd.threads, "threads", 0, "`number` of threads per local process (default its share of the CPUs)")
	fl.StringVar(&cmd.json, "json", "", jsonFileUsage)
}

func (cmd *conductCommand) check() error {
	switch {
	case cmd.threads > 0 && len(cmd.workers) > 0:
		return usage("--threads is not allowed with --workers: set it where the workers are started")
	case len(cmd.workers) == 1:
		return usage("--workers: at least 2 are required")
	}
	return invalid(checkCount("--threads", cmd.threads, "a share of the CPUs"), checkTime(cmd.time))
}

// conduct calls do with the workers of --workers, or with n new processes of this machine.
func (cmd *conductCommand) conduct(ctx context.Context, n int, do func(context.Context, *bench.Conductor) error) error {
	if len(cmd.workers) == 0 {
		program, err := os.Executable()
		if err != nil {
			return fmt.Errorf("cannot locate the dlnode executable to start workers: %w", err)
		}
		threads := cmp.Or(cmd.threads, max(1, cores.Among(supervise.Processors())/n))
		return bench.Local(ctx, bench.LocalConfig{Program: program, Env: append(slices.Clip(cmd.env), "DLNODE_SECRET="), Workers: n, Threads: threads}, do)
	}
	config, err := cmd.credentials(cmd.secretFile).ClientConfig()
	if err != nil {
		return err
	}
	var workers []bench.Worker
	for _, addr := range cmd.workers {
		workers = append(workers, bench.Worker{Name: addr, Addr: addr})
	}
	return bench.Conduct(ctx, workers, config.TLS, do)
}

// progress prints what is being measured.
func (cmd *conductCommand) progress(text string) { cmd.stderr.lines(text) }

const jsonFileUsage = "`file` for the results as JSON"

// printReport prints a report. Unless the measurement has failed, it also writes it to the file of --json.
func printReport(out *printer, r interface{ Table() [][]any }, file string, failed error) error {
	out.numbers(r.Table())
	if file == "" || failed != nil {
		return failed
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err := cmp.Or(err, protectInputs(file)); err != nil {
		return err
	}
	return writeInPlace(file, append(b, '\n'))
}

// checkTime checks the flag --time.
func checkTime(d time.Duration) error {
	return field.Check(d > 0 && d <= time.Hour, "--time", d, "more than 0, at most 1h")
}

// --- allreduce ---

type benchAllreduceCommand struct {
	conductCommand
	nodes  []int
	sizes  []string
	kinds  []string
	rounds int
	tls    bool
	rate   string
	local  string

	schedules []string
}

// transports are the values of --transport.
var transports = map[string]rpc.Transport{"memory": rpc.SharedMemory, "unix": rpc.UnixSocket, "tcp": rpc.TCP}

func newBenchAllreduceCommand(m *Main) *cobra.Command {
	cmd := &benchAllreduceCommand{conductCommand: conductCommand{Main: m}}
	c := &cobra.Command{
		Use:   "allreduce",
		Short: "Benchmark the all-reduce by gradient size and number of nodes",
		Long: "Measure how long the all-reduce of a step's gradients takes, and compare it with plain sockets.\n" +
			"The nodes are new local processes, or other machines that run 'dlnode bench worker'.\n" +
			"Kinds of measurements:\n\n" +
			"  train  the full path from a gradient to its mean, as in training, with all checks\n" +
			"  bare   only the all-reduce, from quantized gradients to the mean\n" +
			"  tcp    the bytes of a float32 ring all-reduce through plain TCP connections\n" +
			"  unix   the same through unix sockets, on one machine\n\n" +
			"Sizes count 4 bytes per element. algbw is size/mean, busbw is algbw·2(n-1)/n, as in nccl-tests.\n" +
			"CPU seconds are the sum over all nodes.",
		PreRun: func(c *cobra.Command, _ []string) {
			if !c.Flags().Changed("tls") { // as in a cluster, which encrypts only its TCP connections
				cmd.tls = cmd.local == "tcp" || len(cmd.workers) > 0
			}
		},
		RunE: untilCtrlC(cmd.run),
	}
	cmd.add(c)
	fl := c.Flags()
	fl.IntSliceVarP(&cmd.nodes, "nodes", "n", nil, "`numbers` of nodes to measure, comma-separated (default 2,4, or all workers)")
	fl.StringSliceVar(&cmd.sizes, "sizes", []string{"4KiB", "64KiB", "1MiB", "4MiB", "16MiB", "64MiB"}, "`sizes` of the gradient, comma-separated")
	fl.StringSliceVar(&cmd.kinds, "kinds", []string{"train", "bare", "tcp"}, "`kinds` to measure, comma-separated: train, bare, tcp, unix")
	fl.StringSliceVar(&cmd.schedules, "all-reduce", nil, "`schedules` to compare for train and bare, "+
		"comma-separated: auto, ring, direct, exchange, binomial (default auto)")
	fl.DurationVar(&cmd.time, "time", time.Second, "how long to measure each kind and size; at least 5 operations")
	fl.IntVar(&cmd.rounds, "rounds", 3, "`number` of interleaved rounds into which --time is divided")
	fl.BoolVar(&cmd.tls, "tls", false,
		"encrypt the connections of train and bare (default true with --workers or --transport tcp)")
	fl.StringVar(&cmd.local, "transport", "memory", "fastest `transport` allowed between processes of one machine, for train and bare: memory, unix or tcp")
	fl.StringVar(&cmd.rate, "rate", "", "link speed in `bits` per second, such as 10G, to report link utilization")
	return c
}

// sweep returns the measurements that the flags ask for, and fills in the default of --nodes.
func (cmd *benchAllreduceCommand) sweep() (s bench.Sweep, err error) {
	local, known := transports[cmd.local]
	s = bench.Sweep{Time: cmd.time, Rounds: cmd.rounds, TLS: cmd.tls, Local: local, Progress: cmd.progress}
	checks := []error{cmd.check(), field.Check(known, "--transport", cmd.local, "memory, unix or tcp"), field.AtLeast("--rounds", cmd.rounds, 1)}
	most, want, usual := math.MaxInt, "at least 2", []int{2, 4}
	if n := len(cmd.workers); n > 0 {
		most, want, usual = n, fmt.Sprintf("at least 2, at most the %d workers", n), []int{n}
	}
	if len(cmd.nodes) == 0 {
		cmd.nodes = usual
	}
	for _, n := range cmd.nodes {
		checks = append(checks, field.Check(n >= 2 && n <= most, "--nodes", n, "%s", want))
	}
	if err := invalid(checks...); err != nil {
		return s, err
	}
	for _, text := range cmd.sizes {
		n, err := bench.ParseSize(text)
		if err == nil && (n%4 != 0 || n > 512<<20) {
			err = fmt.Errorf("%s is not allowed (want a multiple of 4, at most 512MiB)", text)
		}
		if err != nil {
			return s, usage("--sizes: %w", err)
		}
		s.Sizes = append(s.Sizes, n)
	}
	for _, text := range cmd.kinds {
		if !slices.Contains(bench.Kinds, bench.Kind(text)) {
			return s, usage("--kinds: %q is not allowed (want some of train, bare, tcp, unix)", text)
		}
		s.Kinds = append(s.Kinds, bench.Kind(text))
	}
	for _, name := range cmd.schedules {
		a, err := allreduce.ParseAlgorithm(name)
		for _, n := range cmd.nodes {
			err = cmp.Or(err, bench.CheckAlgorithm(a, n))
		}
		if err != nil {
			return s, usage("--all-reduce: %w", err)
		}
		s.Algorithms = append(s.Algorithms, a)
	}
	if len(s.Sizes) == 0 || len(s.Kinds) == 0 {
		return s, usage("--sizes and --kinds must not be empty")
	}
	s.Rate, err = bitRate(cmd.rate)
	return s, err
}

// bitRate parses a rate such as 10G; "" is 0.
func bitRate(text string) (float64, error) {
	if text == "" {
		return 0, nil
	}
	factor, number := 1.0, text
	for unit, f := range map[string]float64{"k": 1e3, "M": 1e6, "G": 1e9} {
		if n, ok := strings.CutSuffix(text, unit); ok {
			factor, number = f, n
		}
	}
	x, err := strconv.ParseFloat(number, 64)
	if err != nil || !(x*factor >= 1 && x*factor <= 1e15) {
		return 0, usage("--rate: %q is not allowed (want bits per second, such as 1e9, 100M or 10G)", text)
	}
	return x * factor, nil
}

func (cmd *benchAllreduceCommand) run(ctx context.Context, _ []string) error {
	s, err := cmd.sweep()
	if err != nil {
		return err
	}
	r := &bench.Report{When: time.Now()}
	for i := 0; i < len(cmd.nodes) && err == nil; i++ { // each with new processes, which share the CPUs
		err = cmd.conduct(ctx, cmd.nodes[i], func(ctx context.Context, c *bench.Conductor) error { return c.Run(ctx, s, cmd.nodes[i], r) })
	}
	if r.Workers == nil {
		return err
	}
	return printReport(cmd.stdout, r, cmd.json, err)
}

// --- link ---

func newBenchLinkCommand(m *Main) *cobra.Command {
	cmd := &conductCommand{Main: m}
	var nodes int
	c := &cobra.Command{
		Use:   "link",
		Short: "Measure latency and throughput between nodes",
		Long: "Measure the round-trip time and the throughput of each link, in both directions: with plain TCP,\n" +
			"and with gRPC as nodes use it. Up to 4 workers are measured in all pairs, more workers only\n" +
			"between neighbors. Start 'dlnode bench worker' on each machine first.",
		RunE: untilCtrlC(func(ctx context.Context, _ []string) error {
			if err := invalid(cmd.check(), field.AtLeast("--nodes", nodes, 2)); err != nil {
				return err
			}
			return cmd.conduct(ctx, nodes, func(ctx context.Context, c *bench.Conductor) error {
				r, err := c.Links(ctx, cmd.time, cmd.progress)
				return printReport(m.stdout, r, cmd.json, err)
			})
		}),
	}
	cmd.add(c)
	c.Flags().IntVarP(&nodes, "nodes", "n", 2, "`number` of new processes, without --workers")
	c.Flags().DurationVar(&cmd.time, "time", 4*time.Second, "how long to measure each direction of a link")
	return c
}

// --- worker ---

type benchWorkerCommand struct {
	*Main
	bind, profile, secretFile string
	threads                   int
	insecure, supervised      bool
}

func newBenchWorkerCommand(m *Main) *cobra.Command {
	cmd := &benchWorkerCommand{Main: m}
	c := &cobra.Command{
		Use:   "worker",
		Short: "Serve benchmarks started from another machine",
		Long: "Wait for 'dlnode bench allreduce --workers' and 'dlnode bench link --workers' of another machine,\n" +
			"until interrupted. Measurements use additional free ports on the same address. With a secret, only\n" +
			"callers with the same secret can start measurements, and the all-reduce is encrypted as in training.",
		RunE: does(cmd.run),
	}
	fl := c.Flags()
	fl.StringVar(&cmd.bind, "bind", "127.0.0.1:7950", "`host:port` at which other machines reach this one")
	fl.IntVar(&cmd.threads, "threads", 0, "`number` of threads of an all-reduce (default the number of CPUs)")
	fl.StringVar(&cmd.secretFile, "secret-file", "", "`file` with the secret that callers must have (default the environment variable DLNODE_SECRET)")
	fl.BoolVar(&cmd.insecure, "insecure", false, "allow addresses other than loopback without a secret")
	fl.BoolVar(&cmd.supervised, "supervised", false, "exit when standard input is closed")
	fl.StringVar(&cmd.profile, "profile", "", "`file` to write a CPU profile to")
	return c
}

func (cmd *benchWorkerCommand) run(ctx context.Context, _ []string) error {
	if err := invalid(checkCount("--threads", cmd.threads, "the number of CPUs")); err != nil {
		return err
	}
	config, err := cmd.credentials(cmd.secretFile).ClientConfig()
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", cmd.bind)
	if err != nil {
		return fmt.Errorf("--bind: %w", err)
	}
	defer l.Close() // if the worker does not start
	switch ip := l.Addr().(*net.TCPAddr).IP; {
	case ip.IsUnspecified():
		return usage("--bind: %s is a wildcard address: specify one that the other machines can reach", cmd.bind)
	case !ip.IsLoopback() && config.TLS == nil && !cmd.insecure:
		return usage("--bind: other machines can reach %s and start measurements: give all workers the same --secret-file, or accept the risk with --insecure", cmd.bind)
	case !ip.IsLoopback() && !cmd.insecure:
		secrets, err := cmd.credentials(cmd.secretFile).Secrets()
		if err = cmp.Or(err, secret.CheckStrong("the worker on "+cmd.bind, secrets)); err != nil {
			return exit(codeUsage, err)
		}
	}
	ctx, stop := cmd.untilStopped(ctx, cmd.supervised)
	defer stop()
	endProfile, err := profile(cmd.profile)
	if err != nil {
		return fmt.Errorf("--profile: %w", err)
	}
	if cmd.supervised {
		cmd.stdout.jsonLine(bench.Ready{Addr: l.Addr().String()})
	} else {
		cmd.stdout.printf("listening at %s\n", l.Addr())
	}
	err = bench.Work(ctx, bench.WorkerConfig{
		Listener: l, TLS: config.TLS, Threads: cmp.Or(cmd.threads, supervise.Processors()), Program: release() + ", " + runtime.Version(), Kernels: runner.Kernels(),
		Log: slog.New(slog.NewTextHandler(cmd.stderr, nil)),
	})
	return errors.Join(err, endProfile())
}

// profile writes a CPU profile to a file until end is called; "" means none.
func profile(file string) (end func() error, err error) {
	if file == "" {
		return func() error { return nil }, nil
	}
	if err := cmp.Or(protectInputs(file), makeFolderOf(file)); err != nil {
		return nil, err
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}
