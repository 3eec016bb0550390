package nn

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// groupedConvolutions returns layers for images of 64×64×3, with each way in which a convolution sums its gradient.
func groupedConvolutions() []LayerSpec {
	winograd := func(activation string) *Conv2D {
		c := NewConv2D(32, Pair{3, 3}, activation)
		c.Padding = "same"
		return c
	}
	transposed := NewConv2DTranspose(4, Pair{2, 2}, "tanh")
	transposed.Strides = Pair{2, 2}
	return []LayerSpec{
		NewConv2D(16, Pair{3, 3}, "relu"), NewMaxPooling2D(Pair{2, 2}), // in bands
		winograd("linear"), NewBatchNormalization(), NewActivation("swish"),
		winograd("relu"), NewMaxPooling2D(Pair{2, 2}),
		NewBatchNormalization(), NewDepthwiseConv2D(Pair{7, 7}, "linear"), // the next normalization has small samples
		NewBatchNormalization(), NewActivation("relu6"), NewSeparableConv2D(8, Pair{1, 1}, "relu"),
		transposed, NewFlatten(), NewDense(3, "softmax"),
	}
}

// groupedGradient returns the gradient of groupedConvolutions, and the number of groups of each convolution.
func groupedGradient(t *testing.T, version, samples int, team kernel.Team) (m *Model, grads []float32, groups []int) {
	t.Helper()
	spec := Spec{Loss: sparseCE, Layers: groupedConvolutions(), Numerics: version}
	m = mustBuild(t, spec, []int{64, 64, 3}, Target{Len: 1})
	params, grads := someFloats(1, m.NumParams()), make([]float32, m.NumParams())
	kernel.Scale(params, params, 0.25) // so that the softmax does not saturate
	w := m.NewWorkspace(samples + 1)
	w.ShareWith(team)
	for _, n := range []int{samples + 1, samples} { // the second pass must not see the sums of the first
		b := &Batch{N: n, X: someFloats(2, n*m.InputLen()), Y: make([]float32, n), IDs: make([]uint64, n)}
		w.Forward(params, b, Key{}, true)
		w.Backward(params, grads, nil)
	}
	for _, o := range w.stages[len(w.stages)-1].chain.ops {
		switch o := o.(type) {
		case *conv:
			groups = append(groups, o.sampleGroups.count)
		case *pooledConv:
			groups = append(groups, o.sampleGroups.count)
		case *depthwise:
			groups = append(groups, o.sampleGroups.count)
		case *transposedConv:
			groups = append(groups, o.sampleGroups.count)
		}
	}
	return m, grads, groups
}

func TestTheGradientsOfGroupsAgreeWithOneChain(t *testing.T) {
	t.Parallel()
	_, want, chained := groupedGradient(t, 13, 9, nil)
	m, got, groups := groupedGradient(t, 14, 9, nil)
	if slices.Max(chained) != 1 || !slices.Equal(groups, []int{8, 4, 4, 8, 8, 2, 2}) {
		t.Fatalf("the convolutions have %v groups in numerics 13, and %v in 14", chained, groups)
	}
	for _, tensor := range m.Tensors() {
		got, want := tensor.of(got), tensor.of(want)
		tolerance := 1e-5 + 1e-4*float64(max(slices.Max(want), -slices.Min(want)))
		for i, v := range want {
			if !(math.Abs(float64(got[i]-v)) <= tolerance) {
				t.Fatalf("element %d of the gradient of %s is %g, want %g", i, tensor.Name, got[i], v)
			}
		}
	}
}

func TestThreadsChangeNoBitOfTheGradientsOfGroups(t *testing.T) {
	t.Parallel()
	for _, samples := range []int{4, 9} {
		_, want, _ := groupedGradient(t, 14, samples, nil)
		for _, threads := range []int{2, 3, 16} { // the last are too many to take whole groups
			if _, got, _ := groupedGradient(t, 14, samples, make(backwardTeam, threads)); !sameBits(got, want) {
				t.Errorf("%d threads change the bits of %d samples", threads, samples)
			}
		}
	}
}

func TestAdaptersOfAConvolutionHaveGroupsOnlyInTraining(t *testing.T) {
	t.Parallel()
	const samples = 8
	build := func(version int) *Model {
		layers := []LayerSpec{NewConv2D(4, Pair{3, 3}, "relu"), NewFlatten(), NewDense(3, "softmax")}
		lora := &Lora{Rank: 2, Layers: []string{"conv2d"}}
		spec := Spec{Loss: sparseCE, Layers: layers, Lora: lora, Numerics: version}
		return mustBuild(t, spec, []int{32, 32, 3}, Target{Len: 1})
	}
	chained, grouped := build(13), build(14)
	if got, without := grouped.NewWorkspace(samples).Bytes(), chained.NewWorkspace(samples).Bytes(); got <= without {
		t.Errorf("training takes %d bytes, and %d without groups", got, without)
	}
	got, want := grouped.NewPredictionWorkspace(samples).Bytes(), chained.NewPredictionWorkspace(samples).Bytes()
	if got != want {
		t.Errorf("inference takes %d bytes, want %d as without groups", got, want)
	}
}
