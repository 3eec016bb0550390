package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// benchStepCommand is dlnode bench step.
type benchStepCommand struct {
	*Main
	nodes   []int
	threads int
	warm    uint64
	time    time.Duration
	rounds  int
	json    string
	pin     bool
}

func newBenchStepCommand(m *Main) *cobra.Command {
	cmd := &benchStepCommand{Main: m}
	c := &cobra.Command{
		Use:   "step job.yaml",
		Short: "Profile the training steps of a job by number of processes",
		Long: "Train a job for a few seconds with different numbers of local processes, and print a breakdown\n" +
			"of the step time. There is no validation, and nothing is saved. Columns:\n\n" +
			"  speedup                  over the first row; without --threads, all rows share the same CPUs\n" +
			"  compute, reduce, update  the phases of a step in ms; reduce includes state checks and straggler wait\n" +
			"  data, round              parts of compute: data loading and quantization (sum over threads)\n" +
			"  cpu, allocs, sent        CPU time in ms, heap allocations and bytes sent, per node and step",
		RunE: untilCtrlC(cmd.run),
	}
	fl := c.Flags()
	fl.IntSliceVarP(&cmd.nodes, "nodes", "n", []int{1, 2}, "`numbers` of nodes to measure, comma-separated")
	fl.IntVar(&cmd.threads, "threads", 0, threadsUsage)
	fl.BoolVar(&cmd.pin, "pin", true, pinUsage)
	fl.Uint64Var(&cmd.warm, "warmup", 20, "`number` of warmup steps, which are not measured")
	fl.DurationVar(&cmd.time, "time", 5*time.Second, "how long to measure each number of nodes; at least one step")
	fl.IntVar(&cmd.rounds, "rounds", 1, "`number` of repetitions; the median is printed")
	fl.StringVar(&cmd.json, "json", "", jsonFileUsage)
	return c
}

func (cmd *benchStepCommand) check(j *job.Job) error {
	if err := invalid(checkTime(cmd.time), field.AtLeast("--rounds", cmd.rounds, 1)); err != nil {
		return err
	}
	if len(cmd.nodes) == 0 {
		return usage("--nodes must not be empty")
	}
	for _, n := range cmd.nodes {
		launch := &launchCommand{Main: cmd.Main, nodes: n, threads: cmd.threads, minNodes: 1}
		if err := launch.check(j); err != nil {
			return err
		}
	}
	return nil
}

func (cmd *benchStepCommand) run(ctx context.Context, args []string) (err error) {
	j, err := loadJob(args[0])
	if err != nil {
		return err
	}
	if err := cmd.check(j); err != nil {
		return err
	}
	if err := protectInputs(cmd.json, append(run.JobSources(j), sourcesAt(args[0])...)...); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "dlnode-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.RemoveAll(dir)) }()
	if _, err := (&launchCommand{Main: cmd.Main, dir: dir}).prepareData(ctx, j); err != nil {
		return err
	}
	endless(j)
	path := filepath.Join(dir, "job.yaml")
	if err := writeJob(j, path); err != nil {
		return err
	}
	r := &bench.StepReport{When: time.Now(), Job: j.Name, Batch: j.Batch.Global}
	for round := range cmd.rounds {
		for i, n := range cmd.nodes {
			cmd.stderr.lines(fmt.Sprintf("%s, %s, turn %d of %d", j.Name, ui.Plural(n, "node"), round+1, cmd.rounds))
			row, err := cmd.turn(ctx, j, path, n, filepath.Join(dir, fmt.Sprintf("turn-%d-%d", round+1, i+1)))
			if err != nil {
				return err
			}
			r.Turns = append(r.Turns, row)
		}
	}
	r.Settle()
	return printReport(cmd.stdout, r, cmd.json, nil)
}

// endless changes a job so that it has only training steps, and more than will be measured.
func endless(j *job.Job) {
	j.Epochs = math.MaxInt32
	j.Validation, j.EarlyStopping, j.ReduceOnPlateau = nil, nil, nil
	j.Checkpoint.EverySteps = 0
}

// tailBytes is how much of the end of the nodes' output is printed if they fail.
const tailBytes = 2000

// turn measures n nodes once.
func (cmd *benchStepCommand) turn(ctx context.Context, j *job.Job, path string, n int, dir string) (row bench.StepRow, err error) {
	client, err := cmd.credentials("").Client()
	if err != nil {
		return row, err
	}
	defer client.Close()
	var output bytes.Buffer
	d := plainDisplay(&output)
	launch := &launchCommand{Main: cmd.Main, nodes: n, threads: cmd.threads, pin: cmd.pin, noStandby: true, minNodes: n, dir: dir, logLevel: "warn", leaveGrace: 30 * time.Second}
	cfg, err := launch.fleetConfig(j, path, d)
	if err == nil {
		row, err = bench.Steps(ctx, bench.StepConfig{Fleet: cfg, Warm: cmd.warm, Time: cmd.time, Ask: client.NodeStatus})
	}
	if err := errors.Join(err, d.Close()); err != nil {
		return row, fmt.Errorf("%s: %w\n%s", ui.Plural(n, "node"), err, output.Bytes()[max(0, output.Len()-tailBytes):])
	}
	return row, nil
}
