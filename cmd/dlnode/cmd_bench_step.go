package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/job"
)

type benchStepFlags struct {
	nodes   []int
	threads int
	warm    uint64
	time    time.Duration
	rounds  int
	json    string
	pin     bool
}

func (m *Main) newBenchStepCommand() *cobra.Command {
	var f benchStepFlags
	c := &cobra.Command{
		Use:   "step job.yaml",
		Short: "Profile the training steps of a job by number of processes",
		Long: "Train a job for a few seconds with different numbers of local processes, and print a breakdown\n" +
			"of the step time. There is no validation, and nothing is saved. Columns:\n\n" +
			"  speedup                  over the first row; without --threads, all rows share the same CPUs\n" +
			"  compute, reduce, update  the phases of a step in ms; reduce includes state checks and straggler wait\n" +
			"  data, round              parts of compute: data loading and quantization (sum over threads)\n" +
			"  cpu, allocs, sent        CPU time in ms, heap allocations and bytes sent, per node and step",
		Args: takes("job.yaml"),
		RunE: func(c *cobra.Command, args []string) error { return m.benchStep(c.Context(), args[0], f) },
	}
	fl := c.Flags()
	fl.IntSliceVarP(&f.nodes, "nodes", "n", []int{1, 2}, "`numbers` of nodes to measure, comma-separated")
	fl.IntVar(&f.threads, "threads", 0, threadsUsage)
	fl.BoolVar(&f.pin, "pin", true, pinUsage)
	fl.Uint64Var(&f.warm, "warmup", 20, "`number` of warmup steps, which are not measured")
	alias(fl, "warmup", "warm")
	fl.DurationVar(&f.time, "time", 5*time.Second, "how long to measure each number of nodes")
	fl.IntVar(&f.rounds, "rounds", 1, "`number` of repetitions; the median is printed")
	fl.StringVar(&f.json, "json", "", jsonFileUsage)
	return c
}

func (f benchStepFlags) check(j *job.Job) error {
	switch {
	case f.time <= 0 || f.time > time.Hour:
		return usage("--time: %v is not allowed (want more than 0, at most 1h)", f.time)
	case f.rounds < 1:
		return usage("--rounds: %d is not allowed (want at least 1)", f.rounds)
	case len(f.nodes) == 0:
		return usage("--nodes must not be empty")
	}
	for _, n := range f.nodes {
		if err := (launchFlags{nodes: n, threads: f.threads, minNodes: 1}).check(j); err != nil {
			return err
		}
	}
	return nil
}

func (m *Main) benchStep(ctx context.Context, path string, f benchStepFlags) (err error) {
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	if err := f.check(j); err != nil {
		return err
	}
	if _, err := m.prepareData(ctx, j, launchFlags{}); err != nil {
		return err
	}
	endless(j)
	dir, err := os.MkdirTemp("", "dlnode-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path = filepath.Join(dir, "job.yaml")
	if err := writeJob(j, path); err != nil {
		return err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	r := &bench.StepReport{When: time.Now(), Job: j.Name, Batch: j.Batch.Global}
	for round := range f.rounds {
		for i, n := range f.nodes {
			m.benchProgress(fmt.Sprintf("%s, %s, turn %d of %d", j.Name, ui.Plural(n, "node"), round+1, f.rounds))
			row, err := m.stepTurn(ctx, j, path, n, f, filepath.Join(dir, fmt.Sprintf("turn-%d-%d", round+1, i+1)))
			if err != nil {
				return err
			}
			r.Add(row)
		}
	}
	r.Settle()
	return m.writeReport(r, f.json, nil)
}

// endless changes a job so that it has only training steps, and more than will be measured.
func endless(j *job.Job) {
	j.Epochs = math.MaxInt32
	j.Validation, j.EarlyStopping, j.ReduceOnPlateau = nil, nil, nil
	j.Checkpoint.EverySteps = 0
}

// stepTurn measures n nodes once.
func (m *Main) stepTurn(ctx context.Context, j *job.Job, path string, n int, f benchStepFlags, dir string) (bench.StepRow, error) {
	quiet := &tail{}
	d := ui.Start(quiet, ui.Config{ASCII: true}, func() int { return 80 })
	cfg, err := m.fleetConfig(j, path, launchFlags{nodes: n, threads: f.threads, pin: f.pin, noStandby: true, minNodes: n, dir: dir, logLevel: "warn", leaveGrace: 30 * time.Second}, d)
	if err != nil {
		return bench.StepRow{}, errors.Join(err, d.Close())
	}
	ask, err := m.statusCaller(accessFlags{})
	if err != nil {
		return bench.StepRow{}, errors.Join(err, d.Close())
	}
	row, err := bench.Steps(ctx, bench.StepConfig{Fleet: cfg, Warm: f.warm, Time: f.time, Ask: ask})
	if err := errors.Join(err, d.Close()); err != nil {
		return row, fmt.Errorf("%s: %w\n%s", ui.Plural(n, "node"), err, quiet.text)
	}
	return row, nil
}

// tail keeps the end of the nodes' output, which is printed if they fail.
type tail struct{ text []byte }

const tailBytes = 2000

// Write implements io.Writer; a ui.Display calls it from one goroutine at a time.
func (t *tail) Write(b []byte) (int, error) {
	t.text = append(t.text, b...)
	t.text = slices.Delete(t.text, 0, max(0, len(t.text)-tailBytes))
	return len(b), nil
}
