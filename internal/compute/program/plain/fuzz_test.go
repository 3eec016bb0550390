package plain_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// runWithin runs a valid function as a node would: only if its announced memory is small, and with a stop.
func runWithin(t *testing.T, f *program.Function) {
	const memory, polls = 256 << 10, 8
	if plain.PeakBytes(f) > memory {
		return
	}
	outputs, err := plain.Run(f, programtest.Inputs(1, f, programtest.Config{}), stopAt(polls))
	if errors.Is(err, plain.ErrStopped) || errors.Is(err, plain.ErrBound) {
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := (&program.Function{Inputs: f.OutputShapes()}).CheckInputs(outputs); err != nil {
		t.Fatalf("the outputs are invalid: %v", err)
	}
}

// fileOf returns a file whose only step logs the outputs of a function. That function must have no inputs.
func fileOf(f *program.Function) *program.File {
	var b program.Builder
	b.Input(program.Float32.Of(1))
	args := []program.Value{b.Scalar(program.Int32, 0)}
	outputs := b.Emit(program.Op{Code: program.Conditional, Args: args, Bodies: []*program.Function{f}})
	step := program.Step{Kind: program.Train, BatchSize: 1}
	for i := range outputs {
		step.Logs = append(step.Logs, strconv.Itoa(i))
	}
	step.Function, _ = b.Function(outputs...) // Read reports a missing function
	return &program.File{Version: program.Version, Steps: []program.Step{step}}
}

func FuzzReadAndRun(f *testing.F) {
	for seed, code := range program.Codes() {
		c := programtest.Config{Ops: 1, MaxLen: 12, Codes: []program.Code{code}, Inputs: []program.Shape{}}
		data, err := fileOf(programtest.Function(uint64(seed), c)).Marshal()
		if err != nil {
			f.Fatal(err)
		}
		if _, err := program.Read(data); err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	fuzz.Run(f, func(t *testing.T, data []byte) {
		file, err := program.Read(data)
		if err != nil {
			return
		}
		for _, step := range file.Steps {
			runWithin(t, step.Function)
		}
	})
}

func FuzzAttributes(f *testing.F) {
	for seed := range uint16(50) {
		f.Add(seed, []byte{byte(seed), byte(seed)})
	}
	fuzz.Run(f, func(t *testing.T, seed uint16, edits []byte) {
		if function := programtest.Mutant(uint64(seed), edits); function != nil {
			runWithin(t, function)
		}
	})
}
