package program_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

func run(t *testing.T, f *program.Function, inputs ...program.Tensor) []program.Tensor {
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

func TestTheJSONFormKeepsEveryAttribute(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		f := programtest.Function(seed, programtest.Config{})
		text, err := json.Marshal(f)
		if err != nil {
			t.Fatal(err)
		}
		parsed := new(program.Function)
		if err := json.Unmarshal(text, parsed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		inputs := programtest.Inputs(seed, f, programtest.Config{})
		if diff := programtest.Diff(run(t, parsed, inputs...), run(t, f, inputs...)); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func TestEachFieldOfAnOperationButItsOriginAndOperandsChangesItsKey(t *testing.T) {
	t.Parallel()
	base := program.Op{Code: program.Add, Results: []program.Shape{program.Float32.Of()}}
	others := program.Op{
		Code: program.Sort, Args: []program.Value{1}, Results: []program.Shape{program.Int8.Of()}, Origin: "dense",
		Data: []byte{1}, Axis: 1, Axes: []int{0}, Sizes: []int{0}, Ranges: []program.Range{{}},
		Padding: []program.Padding{{}}, Window: []program.Window{{}}, Combiner: program.Add, Backward: true,
		Descending: true, Keys: 1, Bound: 1, Dot: &program.DotAxes{}, Convolution: &program.ConvAxes{},
		Indexing: &program.Indexing{}, Bodies: []*program.Function{{}},
	}
	for field, value := range reflect.ValueOf(others).Fields() {
		op := base
		reflect.ValueOf(&op).Elem().FieldByIndex(field.Index).Set(value)
		isIgnored := field.Name == "Origin" || field.Name == "Args"
		if isEqual := slices.Equal(op.Key(), base.Key()); isEqual != isIgnored {
			t.Errorf("with the %s %v, the key is %s", field.Name, value, op.Key())
		}
	}
}
