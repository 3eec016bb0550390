package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

func newJobCommand(m *Main) *cobra.Command {
	return group("job", "Show, plan or evaluate a job without training it",
		newJobShowCommand(m), newJobPlanCommand(m), newJobEvalCommand(m), newJobProbeCommand(m),
		newJobStepCommand(m), newJobStatesCommand(m))
}

func newJobShowCommand(m *Main) *cobra.Command {
	var summary bool
	c := &cobra.Command{
		Use:   "show job.yaml",
		Short: "Print a job file with all defaults",
		Long: "Print a job file with all defaults. If the data is on this machine, comments at the top describe\n" +
			"how it is interpreted. Nothing is downloaded.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error {
			j, err := loadJob(args[0])
			if err != nil {
				return err
			}
			if summary {
				return printSummary(ctx, m, j)
			}
			return showJob(ctx, m, j)
		}),
	}
	c.Flags().BoolVar(&summary, "summary", false, "print the layers of the model instead: shapes, parameters, cost and memory")
	return c
}

// showJob prints a job, below comments on its data. Data that are missing or can't be read are such a comment, too: the
// command is about the job file.
func showJob(ctx context.Context, m *Main, j *job.Job) error {
	comments, err := dataComments(ctx, m, j)
	if err != nil {
		return err
	}
	for _, c := range comments {
		for line := range strings.SplitSeq(c, "\n") {
			m.stdout.printf("# %s\n", escape.Line(line))
		}
	}
	return j.Show(m.stdout)
}

// dataComments describes the data of a job, as the log of a run does.
func dataComments(ctx context.Context, m *Main, j *job.Job) (lines []string, err error) {
	t, err := m.localTask(ctx, j)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, dataset.ErrOffline):
		return []string{"The data is not on this machine yet."}, nil
	case errors.Is(err, fs.ErrNotExist):
		return []string{fmt.Sprintf("The data is not on this machine: %v", err)}, nil
	case err != nil:
		return []string{fmt.Sprintf("A run of this job fails: %v", err)}, nil
	}
	if t.LacksWeights() {
		if loaded, err := run.LoadWeights(t); err != nil {
			lines = append(lines, fmt.Sprintf("A run of this job fails: %v", err))
		} else {
			t = loaded
		}
	}
	notes, err := t.Notes()
	for _, n := range notes {
		lines = append(lines, run.NoteText(n))
	}
	return lines, errors.Join(exit(codeData, err), dataset.Close(t.Train, t.Test))
}

// printSummary prints the layers of the model.
func printSummary(ctx context.Context, m *Main, j *job.Job) error {
	t, err := m.shapesTask(ctx, j)
	if err != nil {
		return err
	}
	t.WeightBytes = cmp.Or(t.WeightBytes, 4) // the estimate must be safe
	threads := byteCount(t.Memory().Worker) + " per additional thread with a microbatch"
	if t.Memory().Lockstep > 0 {
		threads = "the same with any number of threads"
	}
	const text = "%smemory: %s alone, %s on each of two nodes, up to %s in a larger cluster; %s; excludes the data\n"
	alone, inPair, inCluster := t.Resident(1, 1), t.Resident(1, 2), t.Resident(1, step.ManyNodes)
	m.stdout.printf(text, t.Summary(), byteCount(alone), byteCount(inPair), byteCount(inCluster), threads)
	if t.HeldUnits() > 1 {
		const text = "with memory only for its share of a batch: %s on each of two nodes, %s on each of eight\n"
		m.stdout.printf(text, byteCount(t.ShareResident(1, 2)), byteCount(t.ShareResident(1, 8)))
	}
	if least := t.LeastResident(1); least < t.Resident(1, 1)/10*9 {
		m.stdout.printf("with recomputed activations, if memory is short: %s alone, %s on each of two nodes\n", byteCount(least), byteCount(t.LeastResident(2)))
	}
	return errors.Join(printGPUMemory(m, t), dataset.Close(t.Train, t.Test))
}

// printGPUMemory prints the memory of a node with a GPU, if the job can train on one.
func printGPUMemory(m *Main, t *step.Task) error {
	onCard, onHost, err := devices.Estimate(t)
	if errors.Is(err, step.ErrNoProgram) {
		return nil
	} else if err != nil {
		return err
	}
	const text = "with a GPU: %s on the GPU; on its host %s alone, up to %s in a cluster; excludes NVIDIA's driver\n"
	alone, inCluster := onHost.Resident(1, 1), onHost.Resident(1, step.ManyNodes)
	m.stdout.printf(text, byteCount(onCard), byteCount(alone), byteCount(inCluster))
	return nil
}
