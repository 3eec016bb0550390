package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
)

func (m *Main) newJobCommand() *cobra.Command {
	return group("job", "Show a job file with all defaults, or its model", m.newJobShowCommand())
}

func (m *Main) newJobShowCommand() *cobra.Command {
	var summary bool
	cmd := &cobra.Command{
		Use:   "show job.yaml",
		Short: "Print a job file with all defaults",
		Long: "Print a job file with all defaults. If the data is on this machine, comments at the top describe\n" +
			"how it is interpreted. Nothing is downloaded.",
		Args: takes("job.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := interruptible(cmd.Context())
			defer stop()
			j, err := loadJob(args[0])
			if err != nil {
				return err
			}
			if summary {
				return m.printSummary(ctx, j)
			}
			return m.showJob(ctx, j)
		},
	}
	cmd.Flags().BoolVar(&summary, "summary", false, "print the layers of the model instead: shapes, parameters, cost and memory")
	return cmd
}

// localTask is openTask without the network.
func (m *Main) localTask(ctx context.Context, j *job.Job) (*step.Task, error) {
	env := m.dataEnv()
	env.Offline = true
	return m.openTask(ctx, j, env)
}

// showJob prints a job, below comments on its data. Data that are missing or can't be read are such a comment, too: the
// command is about the job file.
func (m *Main) showJob(ctx context.Context, j *job.Job) error {
	comments, err := m.dataComments(ctx, j)
	if err != nil {
		return err
	}
	for _, c := range comments {
		fmt.Fprintf(m.Stdout, "# %s\n", strings.ReplaceAll(c, "\n", "\n# "))
	}
	return j.Show(m.Stdout)
}

// dataComments describes the data of a job, as the log of a run does.
func (m *Main) dataComments(ctx context.Context, j *job.Job) (lines []string, err error) {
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
		if loaded, err := startup.LoadWeights(t); err != nil {
			lines = append(lines, fmt.Sprintf("A run of this job fails: %v", err))
		} else {
			t = loaded
		}
	}
	notes, err := t.Notes()
	for _, n := range notes {
		lines = append(lines, noteLine(n))
	}
	return lines, errors.Join(exit(codeData, err), dataset.Close(t.Train, t.Test))
}

// shapesTask is like localTask, for uses that need only the shapes of the data. Those of built-in datasets are known
// without a download.
func (m *Main) shapesTask(ctx context.Context, j *job.Job) (*step.Task, error) {
	t, err := m.localTask(ctx, j)
	if spec, ok := j.Data.(dataset.Spec); ok && errors.Is(err, dataset.ErrOffline) {
		if d, ok := dataset.Blank(spec); ok {
			t, err = step.NewTask(j, d, nil)
		}
	}
	return t, exit(codeUsage, err)
}

// manyNodes stands for a large cluster in the estimate of memory.
const manyNodes = 128

// printSummary prints the layers of the model.
func (m *Main) printSummary(ctx context.Context, j *job.Job) error {
	t, err := m.shapesTask(ctx, j)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(m.Stdout, "%smemory: %s alone, %s on each of two nodes, up to %s in a larger cluster; %s per additional thread with a microbatch; excludes the data\n",
		t.Model.Table(), byteCount(t.Resident(1, 1)), byteCount(t.Resident(1, 2)), byteCount(t.Resident(1, manyNodes)), byteCount(t.Memory().Worker))
	return errors.Join(err, dataset.Close(t.Train, t.Test))
}
