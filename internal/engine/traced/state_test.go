package traced

import (
	"bytes"
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
)

func TestTheMomentsOfTheLargestModelHaveAPlace(t *testing.T) {
	t.Parallel()
	largest := program.Float32.Of(program.MaxElements)
	variables := []program.Variable{
		{Name: "weight", Shape: largest, Role: program.Trainable},
		{Name: "mean", Shape: largest, Role: program.Optimizer},
		{Name: "variance", Shape: largest, Role: program.Optimizer},
	}
	var p Program
	if err := p.placeVariables(variables); err != nil || p.OthersLen() != 2*largest.Len() {
		t.Errorf("the moments have %d elements (%v), want %d", p.OthersLen(), err, 2*largest.Len())
	}

	variables = append(variables, program.Variable{Name: "buffer", Shape: largest, Role: program.Weight})
	p = Program{}
	if err := p.placeVariables(variables); err != nil || p.WeightsLen() != 2*largest.Len() {
		t.Errorf("the weights have %d elements (%v), want %d", p.WeightsLen(), err, 2*largest.Len())
	}
}

// assigning returns a probe whose step gives a variable the value of its batch, and logs the earlier one.
func assigning(t *testing.T, shape program.Shape, storage program.Storage) *Probe {
	t.Helper()
	var b program.Builder
	old, batch := b.Input(shape), b.Input(shape.Type.Of(1, shape.Len()))
	f, err := b.Function(b.Reshape(batch, shape.Dims...), old)
	if err != nil {
		t.Fatal(err)
	}
	file := &program.File{
		Version: program.Version,
		State:   []program.Variable{{Name: "v", Shape: shape, Role: program.Optimizer, Storage: storage}},
		Steps:   []program.Step{{Kind: program.Train, BatchSize: 1, Logs: []string{"old"}, Function: f}},
	}
	p, err := NewProbe(file)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// assign runs such a step, and returns its log.
func assign(t *testing.T, p *Probe, s State, value program.Tensor) program.Tensor {
	t.Helper()
	logs, err := p.Run(s, []program.Tensor{value}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return logs[0]
}

func TestAPackedVariableTakesOnlyItsBytes(t *testing.T) {
	t.Parallel()
	for kind, words := range map[program.Type]int{program.Bool: 2, program.Int32: 5, program.Float64: 10} {
		p := assigning(t, kind.Of(5), program.Packed)
		s, value := p.NewState(), program.TensorFrom(kind.Of(1, 5), 1, 0, 0, 1, 1)
		assign(t, p, s, value)
		if got := assign(t, p, s, value); len(s.Others) != words || !bytes.Equal(got.Data, value.Data) {
			t.Errorf("%v takes %d words, want %d, and has become %v", kind, len(s.Others), words, got.Float64s())
		}
	}
}

// The numbers are all finite ones of the type, the ties between them, and the neighbors of these.
func TestAVariableOf16BitsGetsTheNearestNumber(t *testing.T) {
	t.Parallel()
	for storage, infinity := range map[program.Storage]int{program.BFloat16: 0x7f80, program.Float16: 0x7c00} {
		all := floats.Make(storageTypes[storage], infinity+1)
		for i := range all.Half.Bits {
			all.Half.Bits[i] = uint16(i)
		}
		exact := all.As(floats.F32).Float32
		nan := float32(math.NaN())
		given, want := []float32{nan, math.MaxFloat32}, []float32{nan, exact[infinity]}
		for i := range infinity {
			tie := exact[i] + (exact[min(i+1, infinity-1)]-exact[min(i, infinity-2)])/2
			given = append(given, -exact[i], math.Nextafter32(tie, 0), tie, -math.Nextafter32(tie, exact[infinity]))
			want = append(want, -exact[i], exact[i], exact[i+i%2], -exact[i+1])
		}
		for _, n := range []int{len(given), len(given) - 1} { // only an even number is updated in place
			shape := program.Float32.Of(n)
			p, value := assigning(t, shape, storage), program.TensorOf(program.Float32.Of(1, n), given[:n]...)
			s := p.NewState()
			assign(t, p, s, value)
			if len(s.Others) != (n+1)/2 {
				t.Errorf("%d numbers of %s take %d words", n, storage, len(s.Others))
			}
			onDevice := widenedByOperations(t, storage, s.Others, shape)
			for i, got := range program.Elements[float32](assign(t, p, s, value)) {
				bits := math.Float32bits(want[i])
				if math.Float32bits(got) != bits || math.Float32bits(onDevice[i]) != bits {
					const text = "%v becomes %v in %s, and %v on a device, want %v"
					t.Fatalf(text, given[i], got, storage, onDevice[i], want[i])
				}
			}
		}
	}
}

func widenedByOperations(t *testing.T, storage program.Storage, words []float32, shape program.Shape) []float32 {
	t.Helper()
	var b program.Builder
	f, err := b.Function(storage.Widen(&b, b.Input(program.Words(shape)), shape))
	if err != nil {
		t.Fatal(err)
	}
	outputs, err := plain.Run(f, []program.Tensor{{Shape: program.Words(shape), Data: tensors.Bytes(words)}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return program.Elements[float32](outputs[0])
}
