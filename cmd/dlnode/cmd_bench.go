package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/launch/supervise"
)

func (m *Main) newBenchCommand() *cobra.Command {
	return group("bench", "Benchmark the network and the training steps of a job",
		m.newBenchAllreduceCommand(), m.newBenchLinkCommand(), m.newBenchStepCommand(), m.newBenchWorkerCommand())
}

// workerFlags say which processes are measured.
type workerFlags struct {
	workers    []string
	secretFile string
	threads    int
	json       string
}

func (f *workerFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringSliceVar(&f.workers, "workers", nil, "`host:port` of each 'dlnode bench worker' to measure, comma-separated (default new local processes)")
	fl.StringVar(&f.secretFile, "secret-file", "", "`file` with the secret of the workers (default the environment variable DLNODE_SECRET)")
	fl.IntVar(&f.threads, "threads", 0, "`number` of threads per local process (default its share of the CPUs)")
	fl.StringVar(&f.json, "json", "", jsonFileUsage)
}

func (f *workerFlags) check() error {
	switch {
	case f.threads < 0:
		return usage("--threads: %d is not allowed (want at least 1, or 0 for a share of the CPUs)", f.threads)
	case f.threads > 0 && len(f.workers) > 0:
		return usage("--threads is not allowed with --workers: set it where the workers are started")
	case len(f.workers) == 1:
		return usage("--workers: at least 2 are required")
	}
	return nil
}

// withWorkers calls do with the workers of --workers, or with n new processes of this machine.
func (m *Main) withWorkers(ctx context.Context, f workerFlags, n int, do func(context.Context, *bench.Conductor) error) error {
	var protection *tls.Config
	with := func(ctx context.Context, workers []bench.Worker) error {
		c, err := bench.Conduct(ctx, workers, protection)
		if err != nil {
			return err
		}
		defer c.Close()
		return do(ctx, c)
	}
	if len(f.workers) > 0 {
		secrets, err := m.secrets(f.secretFile)
		if err != nil {
			return err
		}
		if protection, err = secretTLS(secrets); err != nil {
			return err
		}
		var workers []bench.Worker
		for _, addr := range f.workers {
			workers = append(workers, bench.Worker{Name: addr, Addr: addr})
		}
		return with(ctx, workers)
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot locate the dlnode executable to start workers: %w", err)
	}
	if f.threads == 0 {
		f.threads = max(1, supervise.Processors()/n)
	}
	return bench.Local(ctx, bench.LocalConfig{Program: program, Env: append(slices.Clip(m.Env), "DLNODE_SECRET="), Workers: n, Threads: f.threads}, with)
}

const jsonFileUsage = "`file` for the results as JSON"

// benchProgress prints what is being measured.
func (m *Main) benchProgress(text string) { fmt.Fprintln(m.Stderr, text) }

// benchReport is the result of a measurement.
type benchReport interface{ WriteTable(io.Writer) error }

// writeReport prints a report. Without an error of the measurement it also writes it to the file of
// --json.
func (m *Main) writeReport(r benchReport, file string, failed error) error {
	err := errors.Join(failed, r.WriteTable(m.Stdout))
	if file == "" || failed != nil {
		return err
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = makeFolderOf(file)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(b, '\n'), 0o644)
}

// --- allreduce ---

type benchAllreduceFlags struct {
	workerFlags
	nodes  []int
	sizes  []string
	kinds  []string
	time   time.Duration
	rounds int
	tls    bool
	rate   string
	local  string
}

// transports are the values of --transport.
var transports = map[string]rpc.Transport{"memory": rpc.SharedMemory, "unix": rpc.UnixSocket, "tcp": rpc.TCP}

func (m *Main) newBenchAllreduceCommand() *cobra.Command {
	var f benchAllreduceFlags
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
		Args: takes(),
		RunE: func(c *cobra.Command, _ []string) error { return m.benchAllreduce(c.Context(), f) },
	}
	f.add(c)
	fl := c.Flags()
	fl.IntSliceVarP(&f.nodes, "nodes", "n", nil, "`numbers` of nodes to measure, comma-separated (default 2,4, or all workers)")
	fl.StringSliceVar(&f.sizes, "sizes", []string{"4KiB", "64KiB", "1MiB", "4MiB", "16MiB", "64MiB"}, "`sizes` of the gradient, comma-separated")
	fl.StringSliceVar(&f.kinds, "kinds", []string{"train", "bare", "tcp"}, "`kinds` to measure, comma-separated: train, bare, tcp, unix")
	fl.DurationVar(&f.time, "time", time.Second, "how long to measure each kind and size; at least 5 operations")
	fl.IntVar(&f.rounds, "rounds", 3, "`number` of interleaved rounds into which --time is divided")
	fl.BoolVar(&f.tls, "tls", false, "encrypt the connections of train and bare")
	fl.StringVar(&f.local, "transport", "memory", "fastest `transport` allowed between processes of one machine, for train and bare: memory, unix or tcp")
	fl.StringVar(&f.rate, "rate", "", "link speed in `bits` per second, such as 10G, to report link utilization")
	return c
}

// sweep returns the measurements that the flags ask for.
func (m *Main) sweep(f benchAllreduceFlags) (s bench.Sweep, err error) {
	local, known := transports[f.local]
	s = bench.Sweep{Worlds: f.nodes, Time: f.time, Rounds: f.rounds, TLS: f.tls, Local: local, Progress: m.benchProgress}
	switch {
	case f.time <= 0 || f.time > time.Hour:
		return s, usage("--time: %v is not allowed (want more than 0, at most 1h)", f.time)
	case !known:
		return s, usage("--transport: %q is not allowed (want memory, unix or tcp)", f.local)
	case f.rounds < 1:
		return s, usage("--rounds: %d is not allowed (want at least 1)", f.rounds)
	}
	if len(s.Worlds) == 0 {
		if s.Worlds = []int{2, 4}; len(f.workers) > 0 {
			s.Worlds = []int{len(f.workers)}
		}
	}
	for _, n := range s.Worlds {
		if most := len(f.workers); n < 2 || most > 0 && n > most {
			return s, usage("--nodes: %d is not allowed (want at least 2%s)", n, atMost(most))
		}
	}
	for _, text := range f.sizes {
		n, err := bench.ParseSize(text)
		if err == nil && (n%4 != 0 || n > 512<<20) {
			err = fmt.Errorf("%s is not allowed (want a multiple of 4, at most 512MiB)", text)
		}
		if err != nil {
			return s, usage("--sizes: %w", err)
		}
		s.Sizes = append(s.Sizes, n)
	}
	for _, text := range f.kinds {
		if !slices.Contains(bench.Kinds, bench.Kind(text)) {
			return s, usage("--kinds: %q is not allowed (want some of train, bare, tcp, unix)", text)
		}
		s.Kinds = append(s.Kinds, bench.Kind(text))
	}
	if len(s.Sizes) == 0 || len(s.Kinds) == 0 {
		return s, usage("--sizes and --kinds must not be empty")
	}
	s.Rate, err = bitRate(f.rate)
	return s, err
}

// atMost returns the end of a sentence about the number of workers, "" without workers.
func atMost(workers int) string {
	if workers == 0 {
		return ""
	}
	return fmt.Sprintf(", at most the %d workers", workers)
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

func (m *Main) benchAllreduce(ctx context.Context, f benchAllreduceFlags) error {
	if err := f.check(); err != nil {
		return err
	}
	s, err := m.sweep(f)
	if err != nil {
		return err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	var all *bench.Report
	for _, world := range s.Worlds { // each with new processes, which share the CPUs
		s := s
		s.Worlds = []int{world}
		var r *bench.Report
		err = m.withWorkers(ctx, f.workerFlags, world, func(ctx context.Context, c *bench.Conductor) (err error) {
			r, err = c.Run(ctx, s)
			return err
		})
		switch {
		case r == nil:
		case all == nil:
			all = r
		default:
			all.Workers, all.Rows = r.Workers, append(all.Rows, r.Rows...)
		}
		if err != nil {
			break
		}
	}
	if all == nil {
		return err
	}
	return m.writeReport(all, f.json, err)
}

// --- link ---

func (m *Main) newBenchLinkCommand() *cobra.Command {
	var f workerFlags
	var nodes int
	var during time.Duration
	c := &cobra.Command{
		Use:   "link",
		Short: "Measure latency and throughput between nodes",
		Long: "Measure the round-trip time and the throughput of each link, in both directions: with plain TCP,\n" +
			"and with gRPC as nodes use it. Up to 4 workers are measured in all pairs, more workers only\n" +
			"between neighbors. Start 'dlnode bench worker' on each machine first.",
		Args: takes(),
		RunE: func(c *cobra.Command, _ []string) error { return m.benchLink(c.Context(), f, nodes, during) },
	}
	f.add(c)
	c.Flags().IntVarP(&nodes, "nodes", "n", 2, "`number` of new processes, without --workers")
	c.Flags().DurationVar(&during, "time", 4*time.Second, "how long to measure each direction of a link")
	return c
}

func (m *Main) benchLink(ctx context.Context, f workerFlags, nodes int, during time.Duration) error {
	if err := f.check(); err != nil {
		return err
	}
	switch {
	case nodes < 2:
		return usage("--nodes: %d is not allowed (want at least 2)", nodes)
	case during <= 0 || during > time.Hour:
		return usage("--time: %v is not allowed (want more than 0, at most 1h)", during)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	return m.withWorkers(ctx, f, nodes, func(ctx context.Context, c *bench.Conductor) error {
		r, err := c.Links(ctx, during, m.benchProgress)
		return m.writeReport(r, f.json, err)
	})
}

// --- worker ---

type benchWorkerFlags struct {
	bind, profile, secretFile string
	threads                   int
	insecure, supervised      bool
}

func (m *Main) newBenchWorkerCommand() *cobra.Command {
	var f benchWorkerFlags
	c := &cobra.Command{
		Use:   "worker",
		Short: "Serve benchmarks started from another machine",
		Long: "Wait for 'dlnode bench allreduce --workers' and 'dlnode bench link --workers' of another machine,\n" +
			"until interrupted. Measurements use additional free ports on the same address. With a secret, only\n" +
			"callers with the same secret can start measurements, and the all-reduce is encrypted as in training.",
		Args: takes(),
		RunE: func(c *cobra.Command, _ []string) error { return m.benchWorker(c.Context(), f) },
	}
	fl := c.Flags()
	fl.StringVar(&f.bind, "bind", "127.0.0.1:7950", "`host:port` at which other machines reach this one")
	fl.IntVar(&f.threads, "threads", 0, "`number` of threads of an all-reduce (default the number of CPUs)")
	fl.StringVar(&f.secretFile, "secret-file", "", "`file` with the secret that callers must have (default the environment variable DLNODE_SECRET)")
	fl.BoolVar(&f.insecure, "insecure", false, "allow addresses other than loopback without a secret")
	fl.BoolVar(&f.supervised, "supervised", false, "exit when standard input is closed")
	fl.StringVar(&f.profile, "profile", "", "`file` to write a CPU profile to")
	return c
}

func (m *Main) benchWorker(ctx context.Context, f benchWorkerFlags) (failed error) {
	switch {
	case f.threads < 0:
		return usage("--threads: %d is not allowed (want at least 1, or 0 for the number of CPUs)", f.threads)
	case f.threads == 0:
		f.threads = supervise.Processors()
	}
	secrets, err := m.secrets(f.secretFile)
	if err != nil {
		return err
	}
	protection, err := secretTLS(secrets)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", f.bind)
	if err != nil {
		return fmt.Errorf("--bind: %w", err)
	}
	ip := l.Addr().(*net.TCPAddr).IP
	switch {
	case ip.IsUnspecified():
		err = usage("--bind: %s is a wildcard address: specify one that the other machines can reach", f.bind)
	case !ip.IsLoopback() && protection == nil && !f.insecure:
		err = usage("--bind: other machines can reach %s and start measurements: give all workers the same --secret-file, or accept the risk with --insecure", f.bind)
	}
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ctx, stop := m.untilStopped(ctx, f.supervised)
	defer stop()
	profiled, err := profile(f.profile)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	defer func() { failed = errors.Join(failed, profiled()) }()
	if f.supervised {
		err = json.NewEncoder(m.Stdout).Encode(bench.Ready{Addr: l.Addr().String()})
	} else {
		_, err = fmt.Fprintf(m.Stdout, "listening at %s\n", l.Addr())
	}
	if err != nil {
		return errors.Join(err, l.Close())
	}
	return bench.Work(ctx, bench.WorkerConfig{
		Listener: l, TLS: protection, Threads: f.threads, Program: release() + ", " + runtime.Version(), Kernels: kernels(),
		Log: slog.New(slog.NewTextHandler(m.Stderr, nil)),
	})
}

// profile writes a CPU profile to a file until end is called; "" means none.
func profile(file string) (end func() error, err error) {
	if file == "" {
		return func() error { return nil }, nil
	}
	if err := makeFolderOf(file); err != nil {
		return nil, fmt.Errorf("--profile: %w", err)
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, fmt.Errorf("--profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("--profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}
