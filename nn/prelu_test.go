package nn

import (
	"fmt"
	"slices"
	"testing"
)

// The expected derivatives are those of jax.nn.leaky_relu, which is where(x >= 0, x, slope·x), and of PyTorch.
func TestLeakyReLUHasTheChosenSlopeAtZero(t *testing.T) {
	inputs := []float32{-2, -0x1p-126, 0, 0x1p-126, 3}
	conv := func() *Conv2D { return NewConv2D(len(inputs), Pair{1, 1}, "linear") }
	for _, c := range []struct {
		name   string
		before []LayerSpec
		shift  string // the tensor that becomes the input of the leaky relu, since the others before it are 0
	}{
		{"after a convolution", []LayerSpec{conv()}, "conv2d/bias"},
		{"fused", []LayerSpec{conv(), NewBatchNormalization()}, "batch_normalization/beta"},
	} {
		for _, slope := range []float32{0, 0x1p-40, 0x1p-23, 0.25, 2} {
			for unit, atZero := range map[bool]float32{false: slope, true: 1} {
				t.Run(fmt.Sprintf("%s/slope=%v/unit=%v", c.name, slope, unit), func(t *testing.T) {
					leaky := &LeakyReLU{NegativeSlope: float64(slope), UnitSlopeAtZero: unit}
					sum := NewConv2D(1, Pair{1, 1}, "linear")
					sum.Name = "sum"
					layers := append(slices.Clone(c.before), leaky, sum, NewFlatten())
					m := mustBuild(t, Spec{Layers: layers, Loss: "mean_absolute_error"}, []int{1, 1, 1}, Target{Len: 1})
					params := make([]float32, m.NumParams())
					copy(find(m, c.shift).of(params), inputs)
					copy(find(m, "sum/kernel").of(params), []float32{1, 1, 1, 1, 1})

					got := find(m, c.shift).of(gradientAbove(m, params, []float32{1}))
					if want := []float32{slope, slope, atZero, 1, 1}; !slices.Equal(got, want) {
						t.Errorf("derivatives at %v are %v, want %v", inputs, got, want)
					}
				})
			}
		}
	}
}

// gradientAbove returns the gradient for one sample whose target is far below the output. With the mean absolute error,
// that is the gradient of the mean output.
func gradientAbove(m *Model, params, x []float32) []float32 {
	w, grads := m.NewWorkspace(1), make([]float32, m.NumParams())
	w.Forward(params, &Batch{N: 1, X: x, Y: []float32{-100}, IDs: []uint64{0}}, Key{}, true)
	w.Backward(params, grads, nil)
	return grads
}
