package traced

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

type guarding func(b *program.Builder, sum program.Value) (isUsed program.Value)

func byElement(b *program.Builder, sum program.Value) program.Value {
	return b.Apply(program.Equal, sum, sum)
}

func asAWhole(b *program.Builder, sum program.Value) program.Value {
	return b.Broadcast(b.Reduce(program.And, b.Apply(program.IsFinite, sum), 0), []int{2})
}

func inverted(b *program.Builder, sum program.Value) program.Value {
	return b.Apply(program.NotEqual, sum, sum)
}

// guardedFile returns a step that adds the chosen sums of the columns of its batch to a weight.
func guardedFile(t *testing.T, choose guarding) *program.File {
	t.Helper()
	var b program.Builder
	weight, x := b.Input(program.Float32.Of(2)), b.Input(program.Float32.Of(4, 2))
	sum := b.Reduce(program.Add, x, 0)
	change := b.Apply(program.Select, choose(&b, sum), sum, b.Full(b.Shape(sum), 0))
	f, err := b.Function(b.Apply(program.Add, weight, change))
	if err != nil {
		t.Fatal(err)
	}
	return fileOf(f, 1)
}

func batchOf(p *Probe, elements ...float32) []program.Tensor {
	tensor := program.NewTensor(p.Main.Batch[0])
	copy(program.Elements[float32](tensor), elements)
	return []program.Tensor{tensor}
}

func TestAStepThatTestsItsGradientSeesWhereItIsNotFinite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		choose guarding
		flags  int
		want   []float32
		err    error
	}{
		"by element": {byElement, 2, []float32{16, 0}, nil},
		"as a whole": {asAWhole, 1, []float32{0, 0}, nil},
		"in vain":    {inverted, 2, []float32{0, 0}, errSpoiledWeights},
	} {
		probe, err := NewProbe(guardedFile(t, c.choose))
		if err != nil {
			t.Fatal(err)
		}
		if got := probe.GradientLen() - 2; got != c.flags {
			t.Errorf("%s: got %d flags, want %d", name, got, c.flags)
		}
		state := probe.NewState()
		_, err = probe.Run(state, batchOf(probe, 1, 2, 3, 4, 5, float32(math.Inf(1)), 7, 8), nil, nil)
		if !errors.Is(err, c.err) || !slices.Equal(state.Weights, c.want) {
			t.Errorf("%s: got %v and the error %v, want %v and %v", name, state.Weights, err, c.want, c.err)
		}
	}
}

func TestAnOlderRunKeepsItsWindows(t *testing.T) {
	t.Parallel()
	file := guardedFile(t, byElement)
	c, err := probeConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	c.Numerics = numerics.UnguardedGradients.Last()
	if p, err := New(file, c); err != nil || p.GradientLen() != 2 {
		t.Errorf("got the program %+v and the error %v", p, err)
	}
}

func TestAFailedAssertionLeavesTheStateUnchanged(t *testing.T) {
	t.Parallel()
	var b program.Builder
	weight, x := b.Input(program.Float32.Of()), b.Input(program.Float32.Of(2))
	next := b.Apply(program.Add, weight, b.Scalar(program.Float32, 1))
	f, err := b.Function(b.Reduce(program.Add, x, 0))
	if err != nil {
		t.Fatal(err)
	}
	file := fileOf(f, 1)
	step := &file.Steps[0]
	step.Logs, step.Assertions, step.Function.Outputs[0] = nil, []string{"a sample is not 0"}, next
	probe, err := NewProbe(file)
	if err = errors.Join(err, file.Check()); err != nil {
		t.Fatal(err)
	}
	state := probe.NewState()
	if logs, err := probe.Run(state, batchOf(probe, 0, 0), nil, nil); err != nil || len(logs) != 0 {
		t.Errorf("got the logs %v and the error %v", logs, err)
	}
	_, err = probe.Run(state, batchOf(probe, 0, 1), nil, nil)
	if err == nil || err.Error() != step.Assertions[0] || state.Weights[0] != 1 {
		t.Errorf("got the weight %v and the error %v", state.Weights, err)
	}
}
