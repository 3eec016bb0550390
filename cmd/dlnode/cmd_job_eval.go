package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train/report"
)

// jobEvaluation is the output of dlnode job eval --json.
type jobEvaluation struct {
	Samples int            `json:"samples"`
	Values  []report.Value `json:"values"`
}

type jobEvalCommand struct {
	*Main
	outputs string
	asJSON  bool
}

func newJobEvalCommand(m *Main) *cobra.Command {
	cmd := &jobEvalCommand{Main: m}
	c := &cobra.Command{
		Use:   "eval job.yaml",
		Short: "Evaluate the initial weights of a job",
		Long: "Print the loss and the metrics of a job's initial weights on its training samples, computed as in\n" +
			"validation. Nothing is trained. Use it to compare a model with the framework that its weights come from.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error { return cmd.run(ctx, args[0]) }),
	}
	c.Flags().StringVar(&cmd.outputs, "outputs", "", "NumPy `file` for the model's outputs, with a row for each sample")
	c.Flags().BoolVar(&cmd.asJSON, "json", false, "print JSON: the number of samples, and the values with their names")
	return c
}

func (cmd *jobEvalCommand) run(ctx context.Context, path string) (err error) {
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	if err := protectInputs(cmd.outputs, append(run.JobSources(j), sourcesAt(path)...)...); err != nil {
		return err
	}
	t, err := cmd.loader().Task(ctx, j, nil)
	if err != nil {
		return loadError(ctx, err)
	}
	defer func() { err = errors.Join(err, dataset.Close(t.Train, t.Test)) }()
	params := t.WholeParams(t.Start().Params())
	evaluation, err := t.Evaluate(ctx, params, t.Train)
	if err != nil {
		return exit(codeData, err)
	}
	if cmd.outputs != "" {
		write := func(w io.Writer) error { return writeModelOutputs(ctx, w, t, params) }
		if err := overwrite(cmd.outputs, write); err != nil {
			return err
		}
	}
	result := jobEvaluation{Samples: t.Train.Len()}
	for i, name := range t.Scalars() {
		result.Values = append(result.Values, report.Value{Name: name, Value: report.Number(evaluation.Scalars[i])})
	}
	if cmd.asJSON {
		cmd.stdout.json(result)
		return nil
	}
	cmd.stdout.printf("initial weights on %d training samples\n", result.Samples)
	for _, v := range result.Values {
		cmd.stdout.printf("%s %.6g\n", v.Name, v.Value)
	}
	return nil
}

// writeModelOutputs writes the outputs for the training samples of a task, as an .npy file.
func writeModelOutputs(ctx context.Context, w io.Writer, t *step.Task, params []float32) error {
	samples, batch, width := t.Train.Len(), t.Job.Batch.Global, t.Model.InputLen()
	if _, err := w.Write(ndarray.Float32NPYHeader(samples, t.Model.OutputLen())); err != nil {
		return err
	}
	predictor := inference.OfTask(&t.Task, params)
	x, y := make([]float32, min(batch, samples)*width), make([]float32, t.Train.Info().Target)
	for first := 0; first < samples; first += batch {
		n := min(batch, samples-first)
		for i := range n {
			if _, err := dataset.ReadContext(ctx, t.Train, first+i, x[i*width:][:width], y); err != nil {
				return err
			}
		}
		outputs, err := predictor.Predict(ctx, x[:n*width])
		if err != nil {
			return err
		}
		if err := binary.Write(w, binary.LittleEndian, outputs); err != nil {
			return err
		}
	}
	return nil
}
