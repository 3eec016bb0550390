package nn

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

func TestWinogradLayersAgreeWithTheDirectForm(t *testing.T) {
	t.Parallel()
	same, frozen := NewConv2D(32, Pair{3, 3}, "tanh"), NewConv2D(32, Pair{3, 3}, "tanh")
	same.Padding, frozen.Trainable = "same", false
	first, pool := NewConv2D(16, Pair{1, 1}, "linear"), NewMaxPooling2D(Pair{2, 2})
	for name, layers := range map[string][]LayerSpec{
		"first layer": {NewConv2D(32, Pair{3, 3}, "relu")},
		"pooled":      {NewConv2D(32, Pair{3, 3}, "relu"), pool},
		"inner":       {first, same, NewConv2D(16, Pair{3, 3}, "relu"), pool},
		"frozen":      {first, frozen},
		"normalized":  {first, NewBatchNormalization(), NewActivation("swish"), NewConv2D(32, Pair{3, 3}, "linear"), NewBatchNormalization()},
		"padded":      {first, &ZeroPadding2D{Padding: Borders{{2, 0}, {1, 3}}}, NewConv2D(32, Pair{3, 3}, "linear")},
	} {
		const n = 7
		spec, shape := Spec{Layers: append(layers, NewFlatten(), NewDense(2, "linear")), Loss: meanSquared}, []int{10, 13, 16}
		m := mustBuild(t, spec, shape, Target{Len: 2})
		spec.Numerics = numerics.V3
		params, b := someFloats(7, m.NumParams()), &Batch{N: n, X: someFloats(8, n*m.InputLen()), Y: someFloats(9, 2*n), IDs: make([]uint64, n)}
		kernel.Scale(params, params, 0.2)
		got, want := trained(m, params, b), trained(mustBuild(t, spec, shape, Target{Len: 2}), params, b)
		var errors, values float64
		for i, v := range want {
			errors, values = math.Hypot(errors, float64(got[i]-v)), math.Hypot(values, float64(v))
		}
		if !(errors > 0 && errors < 1e-5*values) {
			t.Errorf("%s: outputs and gradients differ by %.2g of their norm, want other bits and at most 1e-5", name, errors/values)
		}
		if name != "normalized" {
			checkAlone(t, m, params, b, Key{}, false)
		}
	}
}
