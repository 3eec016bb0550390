package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// jobProbeCommand is a part of the Python client's protocol: see docs/design/programs.md.
type jobProbeCommand struct {
	*Main
	cluster draft.Cluster
}

func newJobProbeCommand(m *Main) *cobra.Command {
	cmd := &jobProbeCommand{Main: m}
	c := &cobra.Command{
		Use:    "probe PROGRAM [INPUTS RESULTS]",
		Short:  "Print the batch section that suits a tensor program as JSON, and run one step on some inputs",
		Hidden: true,
		Args:   cobra.RangeArgs(1, 3),
		RunE: untilCtrlC(func(ctx context.Context, args []string) error {
			switch len(args) {
			case 1:
				return cmd.plan(args[0])
			case 3:
				return cmd.run(ctx, args[0], args[1], args[2])
			}
			return exit(codeUsage, errors.New("INPUTS needs RESULTS"))
		}),
	}
	addClusterFlags(c, &cmd.cluster)
	c.Flags().Bool("json", true, "print JSON, as is the default")
	return c
}

func (cmd *jobProbeCommand) read(path string) (*program.File, error) {
	if err := checkCluster(cmd.cluster); err != nil {
		return nil, err
	}
	text, err := files.ReadFile(path, program.MaxFileBytes)
	if err != nil {
		return nil, err
	}
	file, err := traced.Decode(string(text))
	if err != nil {
		return nil, exit(codeUsage, err)
	}
	return file, nil
}

func (cmd *jobProbeCommand) plan(programPath string) error {
	file, err := cmd.read(programPath)
	if err != nil {
		return err
	}
	if cmd.cluster.Machines > 1 {
		plan, err := draft.PlanPooledProgram(file, cmd.cluster)
		if err != nil {
			return exit(codeUsage, err)
		}
		cmd.stdout.json(cmd.planAsJSON(plan))
		return nil
	}
	step, err := traced.Divided(file)
	if err != nil {
		return exit(codeUsage, err)
	}
	cmd.printPlan(file, step)
	return nil
}

func (cmd *jobProbeCommand) printPlan(file *program.File, step *traced.Step) {
	cmd.stdout.json(cmd.planAsJSON(draft.PlanProgram(file, step, cmd.cluster)))
}

func (cmd *jobProbeCommand) run(ctx context.Context, programPath, inputs, results string) error {
	if cmd.cluster.Machines > 1 {
		return exit(codeUsage, errors.New("--machines cannot be combined with INPUTS"))
	}
	if err := protectInputs(results, sourcesAt(programPath, inputs)...); err != nil {
		return err
	}
	file, err := cmd.read(programPath)
	if err != nil {
		return err
	}
	probe, err := traced.NewProbe(file)
	if err != nil {
		return exit(codeUsage, err)
	}
	state := probe.NewState()
	weights, others := task.ProgramTensors(probe.Program, state)
	frozen, err := task.NewFrozenTensors(probe.Program)
	if err != nil {
		return err
	}
	if err := task.ReadProgramTensors(inputs, slices.Concat(others, weights, frozen)); err != nil {
		return err
	}
	probe.FrozenValues = task.ValuesOf(frozen)
	batch, err := readProbedBatch(inputs, probe.Main.Batch)
	if err != nil {
		return err
	}

	threads := team.New(team.Config{Threads: cores.Threads()})
	defer threads.Close()
	logs, err := probe.Run(state, batch, threads.Submitter(0), func() bool { return ctx.Err() != nil })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return exit(codeUsage, err)
	}
	written := append(weights, others...)
	for i, log := range logs {
		written = append(written, checkpoint.Tensor{Name: "log/" + probe.Logs[i], Shape: log.Dims, Data: float32sOf(log)})
	}
	if err := overwrite(results, func(w io.Writer) error { return writeTensors(w, written) }); err != nil {
		return err
	}
	cmd.printPlan(file, probe.Main)
	return nil
}

// float32sOf returns the elements of a log. It does not copy those of a gradient, which are as many as the weights.
func float32sOf(log program.Tensor) (elements []float32) {
	if log.Type == program.Float32 {
		return program.Elements[float32](log)
	}
	for _, value := range log.Float64s() {
		elements = append(elements, float32(value))
	}
	return elements
}

// readProbedBatch reads the tensors batch/0, batch/1 and so on. Each is a vector, and an empty one is left out.
func readProbedBatch(path string, shapes []program.Shape) ([]program.Tensor, error) {
	batch := make([]program.Tensor, len(shapes))
	for i, shape := range shapes {
		elements := make([]float32, traced.StoredLen(shape))
		if len(elements) > 0 {
			stored := checkpoint.Tensor{Name: fmt.Sprint("batch/", i), Shape: []int{len(elements)}, Data: elements}
			if err := task.ReadProgramTensors(path, []checkpoint.Tensor{stored}); err != nil {
				return nil, err
			}
		}
		batch[i] = traced.Load(shape, elements)
	}
	return batch, nil
}

// writeTensors writes a safetensors file.
func writeTensors(w io.Writer, all []checkpoint.Tensor) error {
	var entries []safetensors.Entry
	for _, x := range all {
		entries = append(entries, safetensors.Entry{Name: x.Name, DType: floats.F32, Shape: x.Shape})
	}
	prefix, _ := safetensors.Prefix(entries, nil)
	_, err := w.Write(prefix)
	for i := 0; i < len(all) && err == nil; i++ {
		_, err = w.Write(tensors.Bytes(all[i].Data))
	}
	return err
}
