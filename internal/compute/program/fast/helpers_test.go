package fast

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// A backwardTeam divides every loop, and runs the parts in reverse order, with the scratch of a different thread each.
// So a part that depends on another one fails in every run.
type backwardTeam []kernel.Scratch

func (t backwardTeam) Threads(kernel.Cost) int { return len(t) }

func (t backwardTeam) Run(_ *kernel.Scratch, threads, parts int, do func(*kernel.Scratch, int)) {
	for part := parts - 1; part >= 0; part-- {
		do(&t[part%threads], part)
	}
}

// spoil fills memory with bytes that no run may rely on. They are NaNs in float32 and float64.
func spoil(memory []byte) {
	for i := range memory {
		memory[i] = 0xff
	}
}

func spoiledTensors(shapes []program.Shape) []program.Tensor {
	tensors := make([]program.Tensor, len(shapes))
	for i, shape := range shapes {
		tensors[i] = program.NewTensor(shape)
		spoil(tensors[i].Data)
	}
	return tensors
}

// differenceFromPlain describes how a function's plan differs from package plain with any of the teams, or returns "".
func differenceFromPlain(f *program.Function, inputs []program.Tensor, teams ...kernel.Team) string {
	return differenceOfPlan(compileReporting(f), f, inputs, teams...)
}

// compileReporting returns a plan that reports all outputs.
func compileReporting(f *program.Function) *Plan {
	var options Options
	for i := range f.Outputs {
		options.Reported = append(options.Reported, i)
	}
	return Compile(f, options)
}

func differenceOfPlan(plan *Plan, f *program.Function, inputs []program.Tensor, teams ...kernel.Team) string {
	want, err := plain.Run(f, inputs, nil)
	if err != nil {
		return "plain: " + err.Error()
	}
	w, copies := NewWorkspace(plan), make([]program.Tensor, len(inputs))
	for i, input := range inputs {
		copies[i] = input.Clone()
	}
	for i, team := range teams {
		outputs := spoiledTensors(plan.outputs)
		got := slices.Clone(outputs)
		w.Final = func(output int) { // so that a report shows if it is too early, or repeated
			got[output] = outputs[output].Clone()
			spoil(outputs[output].Data)
		}
		spoil(w.homes[arenaHome])
		if err := w.Run(plan, copies, outputs, team, nil); err != nil {
			return fmt.Sprintf("team %d: %v", i, err)
		}
		if diff := programtest.Diff(got, want); diff != "" {
			return fmt.Sprintf("team %d: %s", i, diff)
		}
		if diff := programtest.Diff(copies, inputs); diff != "" {
			return fmt.Sprintf("team %d has changed an input: %s", i, diff)
		}
	}
	return ""
}

// differenceInPlace is differenceFromPlain for a plan in which as many outputs as possible replace inputs.
func differenceInPlace(f *program.Function, inputs []program.Tensor, team kernel.Team) string {
	want, err := plain.Run(f, inputs, nil)
	if err != nil {
		return "plain: " + err.Error()
	}
	options, outputs := Options{Replaces: map[int]int{}}, spoiledTensors(f.OutputShapes())
	copies := make([]program.Tensor, len(inputs))
	for i, input := range inputs {
		copies[i] = input.Clone()
		for k := range outputs {
			if _, isTaken := options.Replaces[k]; !isTaken && outputs[k].Equal(input.Shape) {
				options.Replaces[k], outputs[k] = i, copies[i]
				break
			}
		}
	}
	plan := Compile(f, options)
	if err := NewWorkspace(plan).Run(plan, copies, outputs, team, nil); err != nil {
		return err.Error()
	}
	return programtest.Diff(outputs, want)
}

// build returns the function whose outputs a callback adds to a builder.
func build(t testing.TB, outputs func(b *program.Builder) []program.Value) *program.Function {
	t.Helper()
	var b program.Builder
	f, err := b.Function(outputs(&b)...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func list(values ...program.Value) []program.Value { return values }

func floats(b *program.Builder, dims ...int) program.Value {
	return b.Input(program.Float32.Of(dims...))
}

// noise returns inputs whose floats have all bits of their fractions, so that any change in the order of a sum shows.
// Integers are small, and some are negative.
func noise(f *program.Function) []program.Tensor {
	inputs := make([]program.Tensor, len(f.Inputs))
	for i, shape := range f.Inputs {
		stream, elements := rng.New(1, rng.Data, uint64(i), 0, 0), make([]float64, shape.Len())
		for j := range elements {
			elements[j] = 2*rng.Unit64(stream.Uint64(uint64(j))) - 1
			if shape.Type == program.Bool {
				elements[j] = math.Ceil(max(elements[j], 0))
			} else if shape.Type.IsInteger() {
				elements[j] = math.Round(10*elements[j] + 8)
			}
		}
		inputs[i] = program.TensorFrom(shape, elements...)
	}
	return inputs
}

// tasksOfType returns the tasks of a type, also those of loops and branches.
func tasksOfType[T task](tasks []task) (found []T) {
	for _, t := range tasks {
		if wanted, ok := t.(T); ok {
			found = append(found, wanted)
		}
		switch t := t.(type) {
		case *bundle:
			for _, m := range t.members {
				found = append(found, tasksOfType[T]([]task{m.loop})...)
			}
		case *while:
			found = append(found, tasksOfType[T](slices.Concat(t.condition, t.prologue, t.body))...)
		case *conditional:
			found = append(found, tasksOfType[T](slices.Concat(t.branches...))...)
		}
	}
	return found
}

// checkFast returns the plan of a function. It must have the bits of package plain without calling it.
func checkFast(t *testing.T, f *program.Function) *Plan {
	t.Helper()
	plan := compileReporting(f)
	for _, slow := range tasksOfType[*fallback](plan.steps) {
		t.Errorf("package plain computes %s", &slow.op)
	}
	if diff := differenceOfPlan(plan, f, noise(f), nil, make(backwardTeam, 3)); diff != "" {
		t.Error(diff)
	}
	return plan
}
