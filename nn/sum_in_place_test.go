package nn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// residualNet returns three blocks of a ResNet, whose layers name their inputs. If it is separated, an empty stage
// precedes each sum and each ReLU, so that neither can overwrite its input.
func residualNet(t *testing.T, isSeparated bool) *Model {
	t.Helper()
	var layers []LayerSpec
	add := func(l LayerSpec, inputs ...string) string {
		name := fmt.Sprint("layer", len(layers))
		l.(interface{ setPlace(Place) }).setPlace(Place{NamesOf(inputs...), name})
		layers = append(layers, l)
		return name
	}
	separate := func(name string) string {
		if isSeparated {
			return add(NewActivation("linear"), name)
		}
		return name
	}
	x := add(NewConv2D(16, Pair{1, 1}, "relu"), wholeSample)
	for range 3 {
		normalized := add(NewBatchNormalization(), add(NewConv2D(16, Pair{1, 1}, "linear"), x))
		x = add(NewActivation("relu"), separate(add(&Add{}, x, separate(normalized))))
	}
	add(NewDense(3, "softmax"), add(NewFlatten(), x))
	return mustBuild(t, Spec{Loss: sparseCE, Layers: layers}, []int{4, 4, 3}, Target{Len: 1})
}

func TestAResidualSumOverwritesANormalizationAndChangesNoBit(t *testing.T) {
	t.Parallel()
	const samples = 5
	m, separated := residualNet(t, false), residualNet(t, true)
	params := someFloats(1, m.NumParams())
	kernel.Scale(params, params, 0.25) // so that the softmax does not saturate
	for _, tensor := range m.Tensors() {
		if tensor.Use == Statistic { // a variance must be positive
			copy(tensor.of(params), slices.Repeat([]float32{0.5}, tensor.Len))
		}
	}
	b := &Batch{N: samples, X: someFloats(2, samples*m.InputLen())}
	b.Y, b.IDs = make([]float32, samples), make([]uint64, samples)
	if !sameBits(trained(m, params, b), trained(separated, params, b)) {
		t.Error("the outputs or the gradient differ")
	}
	sameWithRecomputation(t, m, params, b, Key{}, true)

	predict := func(m *Model) []float32 {
		return m.NewPredictionWorkspace(samples).Forward(params, &Batch{N: samples, X: b.X}, Key{}, false)
	}
	if got, want := predict(m), predict(separated); !slices.Equal(got, want) {
		t.Errorf("the predictions are %v, want %v", got, want)
	}

	kept := func(m *Model) (bytes int64) {
		for _, r := range m.Summary() {
			bytes += r.Memory
		}
		return bytes
	}
	const tensorBytes = 4 * 4 * 4 * 16
	if saved := kept(separated) - kept(m); saved != 3*2*tensorBytes {
		t.Errorf("a sample needs %d bytes less, want two tensors of %d for each block", saved, tensorBytes)
	}
}

func TestASumKeepsANormalizationThatHasAnotherReader(t *testing.T) {
	t.Parallel()
	layers := withInputs(convolutions()[:3])
	layers = append(layers, &Add{Place{Inputs: "layer1, layer2"}}, NewFlatten(), NewDense(3, "softmax"))
	m, _ := outputsAndGradient(t, layers, 4, nil)
	if sum := m.stages[len(m.stages)-1].merger.(elementwise); sum.overwritten >= 0 {
		t.Errorf("the sum overwrites its term %d", sum.overwritten)
	}
}
