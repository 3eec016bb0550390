package nn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// A backwardTeam divides every loop, and runs the parts in reverse order, the last one as the caller. So a part that
// depends on an earlier one fails in every run.
type backwardTeam []kernel.Scratch

func (t backwardTeam) Threads(kernel.Cost) int { return len(t) }

func (t backwardTeam) Run(own *kernel.Scratch, threads, parts int, do func(*kernel.Scratch, int)) {
	do(own, parts-1)
	for part := parts - 2; part >= 0; part-- {
		do(&t[part%threads], part)
	}
}

// convolutions returns layers for images of 8×8×3, with each kind of convolution between batch normalizations.
func convolutions() (layers []LayerSpec) {
	same := func(filters, size int) *Conv2D {
		c := NewConv2D(filters, Pair{size, size}, "linear")
		c.Padding = "same"
		return c
	}
	normalized := func(activation string, some ...LayerSpec) {
		layers = append(append(layers, some...), NewBatchNormalization(), NewActivation(activation))
	}
	normalized("relu", same(8, 3))
	normalized("swish", same(16, 3))
	normalized("relu6", same(32, 3)) // Winograd's form
	normalized("relu", &ZeroPadding2D{Padding: Borders{{0, 1}, {0, 1}}}, NewDepthwiseConv2D(Pair{2, 2}, "linear"))
	normalized("relu", same(32, 1), NewMaxPooling2D(Pair{4, 4}))
	normalized("relu6", same(256, 1))
	normalized("relu", same(272, 1)) // its weights are larger than the batch
	return append(layers, NewFlatten(), NewDense(3, "softmax"))
}

// outputsAndGradient returns the results of a training step of some layers from convolutions. team may be nil.
func outputsAndGradient(t *testing.T, layers []LayerSpec, samples int, team kernel.Team) (*Model, []float32) {
	t.Helper()
	m := mustBuild(t, Spec{Loss: sparseCE, Layers: layers}, []int{8, 8, 3}, Target{Len: 1})
	params, grads := someFloats(1, m.NumParams()), make([]float32, m.NumParams())
	b := &Batch{N: samples, X: someFloats(2, samples*m.InputLen())}
	b.Y, b.IDs = make([]float32, samples), make([]uint64, samples)
	kernel.Scale(params, params, 0.25) // so that the softmax does not saturate
	w := m.NewWorkspace(samples)
	w.ShareWith(team)
	out := slices.Clone(w.Forward(params, b, Key{}, true))
	w.Backward(params, grads, nil)
	if first := grads[0]; first == 0 || first != first {
		t.Fatalf("the gradient of the first weight is %v", first)
	}
	return m, append(out, grads...)
}

func TestThreadsChangeNoBitOfConvolutions(t *testing.T) {
	t.Parallel()
	for _, samples := range []int{4, 7} {
		_, want := outputsAndGradient(t, convolutions(), samples, nil)
		for _, threads := range []int{2, 5} {
			_, got := outputsAndGradient(t, convolutions(), samples, make(backwardTeam, threads))
			if !sameBits(got, want) {
				t.Errorf("%d threads change the bits of %d samples", threads, samples)
			}
		}
	}
}

// withInputs makes each layer name the one before it, as the translation of a Keras model does.
func withInputs(layers []LayerSpec) []LayerSpec {
	before := wholeSample
	for i, l := range layers {
		name := fmt.Sprint("layer", i)
		l.(interface{ setPlace(Place) }).setPlace(Place{NamesOf(before), name})
		before = name
	}
	return layers
}

func TestNormalizationsAreFusedAlthoughLayersNameTheirInputs(t *testing.T) {
	t.Parallel()
	var separate []LayerSpec
	for _, l := range convolutions() {
		separate = append(separate, NewActivation("linear"), l) // which begins a stage, and computes nothing
	}
	_, want := outputsAndGradient(t, withInputs(separate), 4, nil)
	m, got := outputsAndGradient(t, withInputs(convolutions()), 4, nil)
	if !sameBits(got, want) {
		t.Error("the fusions change the bits")
	}
	const stages = 6 // the data, the empty first stage, and those of the first convolution, pooling, flatten and dense
	if len(m.stages) != stages {
		t.Errorf("the model has %d stages, want %d", len(m.stages), stages)
	}
}

func TestAnOutputWithTwoReadersEndsItsStage(t *testing.T) {
	t.Parallel()
	layers := withInputs(convolutions()[:3])
	layers = append(layers, &Add{Place{Inputs: "layer1, layer2"}}, NewFlatten(), NewDense(3, "softmax"))
	m, _ := outputsAndGradient(t, layers, 4, nil)
	if from := m.stages[len(m.stages)-1].from; len(from) != 2 || from[0] == from[1] {
		t.Errorf("the sum takes the stages %v, want the normalization's and the activation's", from)
	}
}
