package nn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// In evaluation, and in training if it is frozen, a batch normalization is computed with the
// convolution before it. A convolution whose name the normalization has in its inputs is computed
// alone.
func TestANormalizationInAConvolutionChangesNoBit(t *testing.T) {
	same := func(filters, size, stride int, activation string) *Conv2D {
		c := NewConv2D(filters, Pair{size, size}, activation)
		c.Padding, c.Strides = "same", Pair{stride, stride}
		return c
	}
	wide := NewDepthwiseConv2D(Pair{3, 3}, "linear")
	wide.Padding, wide.DilationRate, wide.DepthMultiplier = "same", Pair{2, 2}, 2
	for _, d := range []struct {
		name   string
		layers []LayerSpec // before the normalization
		size   int
	}{
		{"bands", []LayerSpec{same(40, 3, 1, "linear")}, 60},
		{"strides", []LayerSpec{same(70, 5, 2, "linear")}, 71},
		{"pixels", []LayerSpec{same(40, 1, 1, "linear")}, 60},
		{"together", []LayerSpec{same(128, 1, 1, "linear"), same(128, 3, 1, "linear")}, 5},
		{"relu", []LayerSpec{same(8, 3, 1, "relu")}, 9},
		{"pooled", []LayerSpec{same(8, 3, 1, "linear"), NewMaxPooling2D(Pair{2, 2})}, 9},
		{"depthwise", []LayerSpec{same(30, 1, 1, "linear"), wide}, 61},
	} {
		for _, frozen := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/frozen=%v", d.name, frozen), func(t *testing.T) {
				run := func(apart bool) (out, grads []float32) {
					norm := NewBatchNormalization()
					norm.Trainable = !frozen
					layers := slices.Clone(d.layers)
					if apart {
						layers = append(layers, &Activation{"linear", Place{Name: "alone"}})
						norm.Inputs = "alone"
					}
					spec := Spec{Loss: sparseCE, Layers: append(layers, norm, NewActivation("relu6"), &GlobalAveragePooling2D{}, NewDense(3, "softmax"))}
					return evaluateAndLearn(t, spec, d.size, frozen)
				}
				out, grads := run(false)
				wantOut, wantGrads := run(true)
				if !slices.Equal(out, wantOut) {
					t.Error("outputs differ")
				}
				if !slices.Equal(grads, wantGrads) {
					t.Error("gradients differ")
				}
			})
		}
	}
}

// In training, a convolution computes the normalization and the activation before it, piece by piece. It reads what the other two have computed
// if the activation has a name.
func TestAConvolutionThatNormalizesItsInputChangesNoBit(t *testing.T) {
	conv := func(filters, size, stride int, padding, activation string) *Conv2D {
		c := NewConv2D(filters, Pair{size, size}, activation)
		c.Padding, c.Strides = padding, Pair{stride, stride}
		return c
	}
	groups := conv(8, 3, 1, "same", "linear")
	groups.Groups = 2
	filters := NewDepthwiseConv2D(Pair{5, 5}, "relu")
	filters.Padding, filters.Strides = "same", Pair{2, 2}
	for i, d := range []struct {
		name     string
		channels int
		next     []LayerSpec // after the normalization
		size     int
	}{
		{"bands", 40, []LayerSpec{conv(24, 3, 1, "same", "relu")}, 44},
		{"pixels", 40, []LayerSpec{conv(8, 1, 1, "valid", "linear")}, 42},
		{"together", 128, []LayerSpec{conv(128, 3, 1, "same", "linear")}, 5},
		{"groups", 6, []LayerSpec{groups}, 9},
		{"pooled", 24, []LayerSpec{conv(40, 3, 1, "valid", "relu"), NewMaxPooling2D(Pair{2, 2})}, 44},
		{"depthwise", 30, []LayerSpec{filters}, 49},
	} {
		for j, activation := range []string{"linear", "relu", "hard_swish", "tanh"} {
			for _, frozen := range longtest.Or([]bool{(i+j)%2 == 0}, []bool{false, true}) {
				t.Run(fmt.Sprintf("%s/%s/frozen=%v", d.name, activation, frozen), func(t *testing.T) {
					run := func(apart bool) (out, grads []float32) {
						norm, f := NewBatchNormalization(), NewActivation(activation)
						norm.Trainable = !frozen
						layers := []LayerSpec{conv(d.channels, 3, 1, "same", "linear"), norm, f}
						if apart {
							norm.Name, f.Inputs, f.Name = "norm", "norm", "f"
							layers = append(layers, &Activation{"linear", Place{Inputs: "f"}})
						}
						layers = append(append(layers, d.next...), NewBatchNormalization(), &GlobalAveragePooling2D{}, NewDense(3, "softmax"))
						return evaluateAndLearn(t, Spec{Loss: sparseCE, Layers: layers}, d.size, true)
					}
					out, grads := run(false)
					wantOut, wantGrads := run(true)
					if !sameBits(out, wantOut) {
						t.Error("outputs differ")
					}
					if !sameBits(grads, wantGrads) {
						t.Error("gradients differ")
					}
				})
			}
		}
	}
}

// evaluateAndLearn returns the output for some images of three channels, and the gradient.
func evaluateAndLearn(t *testing.T, spec Spec, size int, train bool) (out, grads []float32) {
	t.Helper()
	if testing.Short() {
		size = min(size, 24) // an emulator takes minutes for larger images
	}
	m := mustBuild(t, spec, []int{size, size, 3}, Target{Len: 1})
	const n = 3
	params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
	m.Init(1, params)
	for i, v := range someFloats(4, len(params)) { // moving statistics and factors of their own
		params[i] += 0.1 * v * v
	}
	w := m.NewWorkspace(n)
	batch := &Batch{N: n, X: someFloats(2, n*m.InputLen()), Y: []float32{0, 1, 2}, IDs: make([]uint64, n)}
	out = slices.Clone(w.Forward(params, batch, Key{}, train))
	w.Backward(params, grads, nil)
	return out, grads
}

// Keras returns beta, so no other tensor before it has a gradient.
func TestKerasDefinitionsAllowNormalizingOneFeature(t *testing.T) {
	layers := []LayerSpec{NewDense(1, "linear"), NewLayerNormalization()}
	m := mustBuild(t, Spec{Layers: layers, Loss: "mean_absolute_error", Keras: true}, []int{1}, Target{Len: 1})
	params := []float32{0.7, 0.2, 1.3, 0.25} // kernel, bias, gamma, beta
	x := []float32{3}
	out := m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: x, Y: []float32{0}, IDs: []uint64{0}}, Key{}, false)
	if want := []float32{0.25}; !slices.Equal(out, want) {
		t.Errorf("the output is %v, want %v", out, want)
	}
	if got, want := gradientAbove(m, params, x), []float32{0, 0, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("the gradient is %v, want %v", got, want)
	}
}
