package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train/report"
)

// newJobStepCommand returns a part of the Python client's protocol: see python/dlnode/keras/_table/_check_step.py.
func newJobStepCommand(m *Main) *cobra.Command {
	c := &cobra.Command{
		Use:    "step JOB RESULTS [TENSOR...]",
		Short:  "Train a job of one step, print its logs as JSON, and write its gradient and some tensors of its state",
		Hidden: true,
		Args:   cobra.MinimumNArgs(2),
		RunE: untilCtrlC(func(ctx context.Context, args []string) error {
			return runOneStep(ctx, m, args[0], args[1], args[2:])
		}),
	}
	c.Flags().Bool("json", true, "print JSON, as is the default")
	return c
}

func runOneStep(ctx context.Context, m *Main, path, results string, names []string) (err error) {
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	if err := protectInputs(results, append(run.JobSources(j), sourcesAt(path)...)...); err != nil {
		return err
	}
	t, err := m.loader().Task(ctx, j, nil)
	if err != nil {
		return loadError(ctx, err)
	}
	defer func() { err = errors.Join(err, dataset.Close(t.Train, t.Test)) }()
	if steps := t.TotalSteps(); steps != 1 {
		return exit(codeUsage, fmt.Errorf("the job has %d steps instead of one", steps))
	}

	var written []checkpoint.Tensor
	fitted, err := step.FitStates(ctx, t, 0, func(e step.EpochState) { written = gradientsOf(e) })
	if err != nil {
		return err
	}
	state := slices.Concat(fitted.Snapshot().Model, fitted.Snapshot().State)
	for _, name := range names {
		x, ok := checkpoint.Find(state, name)
		if !ok {
			return exit(codeUsage, fmt.Errorf("the state has no tensor %s", name))
		}
		written = append(written, x)
	}
	if err := overwrite(results, func(w io.Writer) error { return writeTensors(w, written) }); err != nil {
		return err
	}

	logs := jobEvaluation{Samples: t.Train.Len()}
	for i, value := range fitted.History[0].Train {
		logs.Values = append(logs.Values, report.Value{Name: t.Scalars()[i], Value: value})
	}
	m.stdout.json(logs)
	return nil
}

// gradientsOf returns a copy of the gradient of each trained tensor, named gradient:TENSOR.
func gradientsOf(e step.EpochState) (gradients []checkpoint.Tensor) {
	for _, x := range e.Tensors() {
		if x.Gradient != nil {
			name := "gradient:" + x.Layer + "/" + x.Name
			gradients = append(gradients, checkpoint.Tensor{Name: name, Shape: x.Shape, Data: slices.Clone(x.Gradient)})
		}
	}
	return gradients
}
