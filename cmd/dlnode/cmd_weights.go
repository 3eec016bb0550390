package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/interop/weights/fit"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/run"
)

func newWeightsCommand(m *Main) *cobra.Command {
	return group("weights", "Inspect pretrained weights", newWeightsShowCommand(m))
}

func newWeightsShowCommand(m *Main) *cobra.Command {
	var asJSON bool
	var jobFile string
	c := &cobra.Command{
		Use:   "show FILE",
		Short: "List the tensors of a file",
		Long: "List the tensors of a weights file: safetensors, NumPy .npz or .npy, a PyTorch state dict,\n" +
			"or ONNX. FILE may also be a run directory. With --job, also list which layers of the job load\n" +
			"them, according to its weights section. Tensor values are not read.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error { return showWeights(ctx, m, args[0], jobFile, asJSON) }),
	}
	c.Flags().StringVar(&jobFile, "job", "", "job `file` whose layers load the tensors")
	c.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	return c
}

// shownWeights is what weights show prints.
type shownWeights struct {
	Path       string        `json:"path"`
	Format     string        `json:"format"`
	Parameters int           `json:"parameters"`
	Tensors    []shownTensor `json:"tensors"`
	Job        []string      `json:"job,omitempty"` // describes what the model loads
}

type shownTensor struct {
	Name  string `json:"name"`
	Shape []int  `json:"shape"` // [] for a single number
	Type  string `json:"type"`
	Takes string `json:"takes,omitempty"` // the model tensor that it is loaded into
}

func showWeights(ctx context.Context, m *Main, path, jobFile string, asJSON bool) (err error) {
	if path, err = run.WeightsFile(path); err != nil {
		return exit(codeData, err)
	}
	var plan *fit.Plan
	var f *weights.File
	if jobFile == "" {
		f, err = weights.Open(path)
	} else {
		f, plan, err = planWeights(ctx, m, path, jobFile)
	}
	if f == nil {
		return exit(codeData, err)
	}
	if shown := describeWeights(path, f, plan); asJSON {
		m.stdout.json(shown)
	} else {
		printWeights(m.stdout, shown)
	}
	return errors.Join(exit(codeData, err), f.Close()) // the table says more about tensors that don't fit
}

// planWeights opens a file and determines what the layers of a job load from it. See Task.PlanWeights for the errors.
func planWeights(ctx context.Context, m *Main, path, jobFile string) (*weights.File, *fit.Plan, error) {
	j, err := loadJob(jobFile)
	if err != nil {
		return nil, nil, err
	}
	t, err := m.shapesTask(ctx, j)
	if err != nil {
		return nil, nil, err
	}
	f, plan, err := t.PlanWeights(path)
	if closed := dataset.Close(t.Train, t.Test); err == nil {
		err = closed
	}
	return f, plan, err
}

func describeWeights(path string, f *weights.File, plan *fit.Plan) shownWeights {
	s := shownWeights{Path: path, Format: f.Format()}
	var takers map[string]string
	if plan != nil {
		takers, s.Job = plan.Takers(), plan.Lines()
	}
	for _, t := range f.Tensors() {
		if len(t.Shape) > 0 || strings.Contains(t.Type, "float") { // else it counts batches
			s.Parameters += t.Elements()
		}
		s.Tensors = append(s.Tensors, shownTensor{t.Name, append([]int{}, t.Shape...), t.Type, takers[t.Name]})
	}
	return s
}

func printWeights(out *printer, s shownWeights) {
	out.printf("%s: %s, %s with %d parameters\n", s.Path, s.Format, ui.Plural(len(s.Tensors), "tensor"), s.Parameters)
	out.lines(s.Job...)
	t := table{{"TENSOR", "SHAPE", "TYPE"}}
	if s.Job != nil {
		t[0] = append(t[0], "LOADED INTO")
	}
	for _, tensor := range s.Tensors {
		row := []any{tensor.Name, strings.Trim(fmt.Sprint(tensor.Shape), "[]"), tensor.Type}
		if tensor.Takes != "" {
			row = append(row, tensor.Takes)
		}
		t.add(row...)
	}
	out.table(t)
}
