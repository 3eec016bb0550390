package program_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

func outputsOf(t *testing.T, f *program.Function, inputs ...program.Tensor) []program.Tensor {
	t.Helper()
	if err := f.Check(); err != nil {
		t.Fatal(err)
	}
	outputs, err := plain.Run(f, inputs, nil)
	if err != nil {
		t.Fatal(err)
	}
	return outputs
}

func TestABuilderComputesWhatItIsTold(t *testing.T) {
	t.Parallel()
	b := program.Builder{Origin: "layer"}
	columns := b.Transpose(b.Reshape(b.Iota(program.Int32.Of(6), 0), 2, 3), 1, 0) // 0 3, 1 4, 2 5
	wide := b.Concatenate(1, b.Slice(columns, 0, 1, 3), b.Full(program.Int32.Of(2, 1), 10))
	late := b.Input(program.Float32.Of(3))
	products := b.Apply(program.Multiply, b.Convert(wide, program.Float32), b.Broadcast(late, []int{2, 3}, 1))
	f, err := b.Function(b.Reduce(program.Add, products, 1))
	if err != nil {
		t.Fatal(err)
	}
	got := outputsOf(t, f, program.TensorFrom(program.Float32.Of(3), 100, 10, 0.5))[0].Float64s()
	if want := []float64{145, 255}; !slices.Equal(got, want) {
		t.Errorf("the output is %v, want %v", got, want)
	}
	if f.Ops[0].Origin != "layer" {
		t.Errorf("the origin is %q, want layer", f.Ops[0].Origin)
	}
}

func TestABuilderReportsItsFirstError(t *testing.T) {
	t.Parallel()
	type value = program.Value
	type builder = *program.Builder
	for want, mistake := range map[string]func(b builder, x value) value{
		"operation 0 (reshape in layer): cannot": func(b builder, x value) value { return b.Reshape(x, 3) },
		"(slice): int8[2] has no axis 1":         func(b builder, x value) value { return b.Slice(x, 1, 0, 1) },
		"operand 0 is value 7":                   func(b builder, _ value) value { return b.Apply(program.Not, 7) },
		"input 1: int8[-1] has a negative": func(b builder, x value) value {
			b.Input(program.Int8.Of(-1))
			return x
		},
	} {
		b := program.Builder{Origin: "layer"}
		x := b.Input(program.Int8.Of(2))
		_, err := b.Function(b.Apply(program.Add, mistake(&b, x), x))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want one with %q", err, want)
		}
	}
	const want = "output 0 is value 0, which is not defined"
	if _, err := new(program.Builder).Function(0); err == nil || err.Error() != want {
		t.Errorf("the error is %v, want %q", err, want)
	}
}
