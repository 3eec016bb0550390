package traced

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// The tensors have integers, so that the order of a sum changes no bit.
func TestAStepGetsTensorsOfAnyShapes(t *testing.T) {
	t.Parallel()
	const samples = 4
	for _, dims := range [][]int{{}, {0, 2}, {1}, {3, 4}, {samples, 3}, {5, 2}, {7}, {3 * samples, 2}} {
		var b program.Builder
		weight, other := b.Input(program.Int64.Of()), b.Input(program.Int64.Of(dims...))
		x := b.Input(program.Int64.Of(samples))
		squares := b.Apply(program.Multiply, other, other)
		f, err := b.Function(b.Apply(program.Add, weight, b.Reduce(program.Add, x, 0)), squares, other)
		if err != nil {
			t.Fatal(err)
		}
		file := &program.File{Version: program.Version}
		file.State = []program.Variable{{Name: "v", Shape: f.Inputs[0], Role: program.Weight}}
		file.Steps = []program.Step{{Kind: program.Train, BatchSize: samples, Logs: []string{"a", "b"}, Function: f}}
		if err := file.Check(); err != nil {
			t.Fatal(err)
		}
		probe, err := NewProbe(file)
		if err != nil {
			t.Fatalf("%v: %v", dims, err)
		}
		inputs := programtest.Inputs(1, f, programtest.Config{})
		want, err := plain.Run(f, inputs, nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := run(probe, inputs, nil)
		if diff := programtest.Diff(got, want); err != nil || diff != "" {
			t.Errorf("%v: %v %s", dims, err, diff)
		}
	}
}

func TestAMultipleOfTheBatchSizeIsDivided(t *testing.T) {
	t.Parallel()
	var b program.Builder
	weight, _ := b.Input(program.Float32.Of()), b.Input(program.Float32.Of(4))
	other := b.Input(program.Float32.Of(12, 100))
	f, err := b.Function(b.Apply(program.Add, weight, b.Reduce(program.Add, b.Apply(program.Exp, other), 0, 1)))
	if err != nil {
		t.Fatal(err)
	}
	probe, err := NewProbe(fileOf(f, 1))
	if err != nil {
		t.Fatal(err)
	}
	if s := probe.Main; s.BatchSize != 4 || len(s.Exchanges) > 0 || s.TrailerBytes > 16 {
		t.Errorf("%d samples have %d exchanges and trailers of %d bytes", s.BatchSize, len(s.Exchanges), s.TrailerBytes)
	}
}

func TestFurtherStepsAreKeptWithinTheirShareOfTheMemoryThatIsSpareNow(t *testing.T) {
	t.Parallel()
	var f furtherSteps
	memory := int64(0) // other work has all of it while the first step is added
	spareFor := func(int64) int64 { return memory - f.bytes }
	for i := range 100 {
		f.add(furtherStep{text: fmt.Sprint(i), step: &Step{}, bytes: 10}, spareFor)
		memory = spareShare * 1000
	}
	if len(f.byText) != 100 {
		t.Errorf("%d of 100 small steps are kept", len(f.byText))
	}
	f.add(furtherStep{text: "large", step: &Step{}, bytes: 735}, spareFor)
	if got := slices.Sorted(maps.Keys(f.byText)); !slices.Equal(got, []string{"99", "large"}) {
		t.Errorf("the steps %v are kept", got)
	}
}

func TestKeptStepsMakeRoomForANewOne(t *testing.T) {
	t.Parallel()
	var f furtherSteps
	f.add(furtherStep{text: "old", step: &Step{}, bytes: 10}, func(wanted int64) int64 { return wanted })
	_, err := f.withRoom(func() (*Step, error) {
		if f.bytes > 0 {
			return nil, &memlimit.Error{}
		}
		return &Step{}, nil
	})
	if err != nil {
		t.Error(err)
	}
}
