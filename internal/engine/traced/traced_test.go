package traced

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// fileOf returns a program whose train step logs the outputs of f. The first inputs of f become weights, and the last
// value of f that has the shape of one replaces it.
func fileOf(f *program.Function, states int) *program.File {
	file := &program.File{Version: program.Version}
	step := program.Step{Kind: program.Train, BatchSize: f.Inputs[states].Dims[0]}
	step.Function = &program.Function{Inputs: f.Inputs, Ops: f.Ops}
	for i, shape := range f.Inputs[:states] {
		variable := program.Variable{Name: fmt.Sprint("v/", i), Shape: shape, Role: program.Weight}
		if shape.Type.IsFloat() {
			variable.Role = program.Trainable
		}
		next := i
		for value, other := range f.Shapes() {
			if value >= len(f.Inputs) && other.Equal(shape) {
				next = value
			}
		}
		file.State = append(file.State, variable)
		step.Function.Outputs = append(step.Function.Outputs, program.Value(next))
	}
	for i, output := range f.Outputs {
		step.Logs, step.Function.Outputs = append(step.Logs, fmt.Sprint(i)), append(step.Function.Outputs, output)
	}
	file.Steps = []program.Step{step}
	return file
}

// addSum appends the sum over the rows of the last matrix of a shape.
func addSum(f *program.Function, matrix program.Shape) {
	sum := program.Op{Code: program.Reduce, Combiner: program.Add, Axes: []int{0}}
	sum.Results = []program.Shape{matrix.Type.Of(matrix.Dims[1])}
	for value, shape := range f.Shapes() {
		if shape.Equal(matrix) {
			sum.Args = []program.Value{program.Value(value)}
		}
	}
	f.Ops = append(f.Ops, sum)
}

// run passes the inputs of a step through a probe, and returns the step's outputs.
func run(p *Probe, inputs []program.Tensor, stop func() bool) ([]program.Tensor, error) {
	state := p.NewState()
	for i := range p.variables {
		p.variables[i].store(p.variables[i].of(state), inputs[i].Data)
	}
	logs, err := p.Run(state, inputs[len(p.variables):], nil, stop)
	var outputs []program.Tensor
	for i := range p.variables {
		outputs = append(outputs, p.variables[i].load(p.variables[i].of(state)))
	}
	return append(outputs, logs...), err
}

// With two microbatches, each way to add their sums rounds once, so all bits must be those of the reference.
func TestRandomStepsHaveTheBitsOfTheirPlans(t *testing.T) {
	t.Parallel()
	const states = 3
	var exchanges, gradients, carried int
	for seed := range uint64(longtest.Or(150, 3000)) {
		samples := 1 + int(seed%6)
		c := programtest.Config{Ops: 30, Tame: true, Inputs: []program.Shape{
			program.Float32.Of(4), program.Float32.Of(), program.Int64.Of(2),
			program.Float32.Of(samples, 4), program.Uint8.Of(samples), program.Bool.Of(samples, 2),
		}}
		f := programtest.Function(seed, c)
		addSum(f, f.Inputs[states])
		probe, err := NewProbe(fileOf(f, states))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		inputs := programtest.Inputs(seed, f, c)
		want, failure := probe.Main.plan.Run(inputs[:states], inputs[states:], nil)
		got, err := run(probe, inputs, nil)
		if (err != nil) != (failure != nil) {
			t.Fatalf("seed %d: got the error %v, want %v", seed, err, failure)
		}
		if err != nil {
			continue
		}
		for _, tensor := range got {
			tensor.CanonicalizeNaNs()
		}
		if diff := programtest.Diff(got, want); diff != "" {
			t.Errorf("seed %d: %s", seed, diff)
		}
		exchanges, gradients = exchanges+len(probe.Main.Exchanges), gradients+len(probe.Main.gradient)
		carried += probe.Main.CarriedLen()
	}
	if exchanges == 0 || gradients == 0 || carried == 0 {
		t.Errorf("the steps had %d exchanges, %d gradients and %d carried values", exchanges, gradients, carried)
	}
}

func TestTheDefaultMicrobatchFollowsTheWork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ width, want int }{{4, 32}, {1 << 17, 4}} {
		var b program.Builder
		weight, x := b.Input(program.Float32.Of()), b.Input(program.Float32.Of(32, c.width))
		f, err := b.Function(b.Apply(program.Add, weight, b.Reduce(program.Add, b.Apply(program.Exp, x), 0, 1)))
		if err != nil {
			t.Fatal(err)
		}
		probe, err := NewProbe(fileOf(f, 1))
		if err != nil {
			t.Fatal(err)
		}
		if got, limit := probe.Main.DefaultMicrobatch(); got != c.want {
			t.Errorf("%+v: got %d, because %s", c, got, limit)
		}
	}
}

func TestAnExpandingTextIsRefusedBeforeItIsInMemory(t *testing.T) {
	t.Parallel()
	var piece bytes.Buffer
	w := gzip.NewWriter(&piece)
	if _, err := w.Write(make([]byte, 1<<20)); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}
	text := base64.StdEncoding.EncodeToString(bytes.Repeat(piece.Bytes(), 1+program.MaxFileBytes>>20))
	if _, err := Decode(text); err == nil || !strings.Contains(err.Error(), "more than 256 MiB") {
		t.Errorf("got the error %v", err)
	}
}

// FuzzSteps divides, compiles and runs valid steps with extreme shapes, if their announced memory is small.
func FuzzSteps(f *testing.F) {
	for seed := range uint16(50) {
		f.Add(seed, []byte{byte(seed), byte(seed)})
	}
	fuzz.Run(f, func(t *testing.T, seed uint16, edits []byte) {
		mutant := programtest.Mutant(uint64(seed), edits)
		if mutant == nil || len(mutant.Inputs) == 0 {
			return
		}
		last := mutant.Inputs[len(mutant.Inputs)-1]
		if last.Rank() == 0 || last.Dims[0] == 0 || last.Dims[0] > 64 {
			return
		}
		file := fileOf(withFirstInput(mutant, program.Float32.Of(2)), len(mutant.Inputs))
		if file.Check() != nil {
			return
		}
		probe, err := NewProbe(file)
		if err != nil || probe.Bytes() > 1<<20 {
			return
		}
		var polls atomic.Int32
		inputs := programtest.Inputs(1, file.Steps[0].Function, programtest.Config{})
		if _, err := run(probe, inputs, func() bool { return polls.Add(1) > 8 }); err != nil {
			if !errors.Is(err, ErrStopped) && !errors.Is(err, ErrBound) {
				t.Fatal(err)
			}
		}
	})
}

// withFirstInput returns a function with a further input, which it ignores.
func withFirstInput(f *program.Function, shape program.Shape) *program.Function {
	shifted := func(values []program.Value) (all []program.Value) {
		for _, value := range values {
			all = append(all, value+1)
		}
		return all
	}
	longer := &program.Function{Inputs: append([]program.Shape{shape}, f.Inputs...), Outputs: shifted(f.Outputs)}
	for _, op := range f.Ops {
		op.Args = shifted(op.Args)
		longer.Ops = append(longer.Ops, op)
	}
	return longer
}
