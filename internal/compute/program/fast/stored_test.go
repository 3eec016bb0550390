package fast

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

// halved cuts the elements of a tensor to a type of 16 bits, and returns them as a run takes them.
func halved(x program.Tensor, storage program.Storage) program.Tensor {
	elements := program.Elements[float32](x)
	half, stored := kernel.Half{Float16: storage == program.Float16}, program.NewTensor(StoredShape(x.Shape))
	for i, element := range elements {
		bits := uint16(math.Float32bits(element) >> 16)
		half.Bits = append(half.Bits, bits)
		binary.LittleEndian.PutUint16(stored.Data[2*i:], bits)
	}
	half.Widen(elements, 0)
	return stored
}

// checkStored compares a function with package plain if some inputs have 16 bits, and returns its plan.
func checkStored(t *testing.T, f *program.Function, inputs []program.Tensor, stored map[int]program.Storage) *Plan {
	t.Helper()
	given := slices.Clone(inputs)
	for i, storage := range stored {
		given[i] = halved(inputs[i], storage)
	}
	want, err := plain.Run(f, inputs, nil)
	if err != nil {
		t.Fatal(err)
	}
	plan := Compile(f, Options{Stored: stored})
	for _, team := range []kernel.Team{nil, make(backwardTeam, 3)} {
		got := spoiledTensors(plan.outputs)
		if err := NewWorkspace(plan).Run(plan, given, got, team, nil); err != nil {
			t.Fatal(err)
		}
		if diff := programtest.Diff(got, want); diff != "" {
			t.Fatal(diff)
		}
	}
	return plan
}

func TestInputsOf16BitsHaveTheBitsOfPlain(t *testing.T) {
	t.Parallel()
	for name, config := range families {
		t.Run(name, func(t *testing.T) {
			var seed uint64
			defer func() { t.Log("the last seed is", seed) }()
			for seed = range uint64(60) {
				f, stored := programtest.Function(seed, config), map[int]program.Storage{}
				for i, shape := range f.Inputs {
					storage := []program.Storage{program.BFloat16, program.Float16, ""}[(int(seed)+i)%3]
					if shape.Type == program.Float32 && shape.Len() > 0 && storage != "" {
						stored[i] = storage
					}
				}
				checkStored(t, f, programtest.Inputs(seed, f, config), stored)
			}
		})
	}
}

func TestProductsAndEmbeddingsReadAWeightOf16BitsInPlace(t *testing.T) {
	t.Parallel()
	const tokens, width = 300, 70
	f := build(t, func(b *program.Builder) []program.Value {
		table, indices := floats(b, tokens, width), b.Input(program.Int32.Of(9, 1))
		rows := &program.Indexing{WindowAxes: []int{1}, Collapsed: []int{0}, Indexed: []int{0}}
		x := b.Op(program.Op{Code: program.Gather, Args: list(table, indices), Sizes: []int{1, width}, Indexing: rows})
		logits := matmul(b, x, b.Transpose(table, 1, 0))
		return list(matmul(b, logits, table), matmul(b, table, b.Transpose(x, 1, 0)))
	})
	plan := checkStored(t, f, noise(f), map[int]program.Storage{0: program.BFloat16})
	if bytes := plan.Memory().Workspace; bytes >= 4*tokens*width {
		t.Errorf("the workspace has %d bytes, so it has the weight in float32", bytes)
	}
}
