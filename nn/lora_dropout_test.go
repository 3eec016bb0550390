package nn

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

func TestAdapterDropoutLeavesTheBaseAloneAndHasTheRightGradient(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		layers []LayerSpec
		input  []int
	}{
		"sequence": {[]LayerSpec{NewDense(6, "tanh"), NewMultiHeadAttention(2, 3), NewFlatten(), NewDense(2, "linear")}, []int{3, 5}},
		"image":    {[]LayerSpec{NewConv2D(3, Pair{2, 2}, "tanh"), NewConv2D(2, Pair{2, 2}, "tanh"), NewFlatten(), NewDense(2, "linear")}, []int{4, 4, 2}},
	} {
		m := mustBuild(t, Spec{Layers: c.layers, Loss: meanSquared, Lora: &Lora{Rank: 2, Layers: []string{"*"}, Dropout: 0.4}}, c.input, Target{Len: 2})
		w, b := m.NewWorkspace(2), &Batch{N: 2, X: someFloats(1, 2*m.InputLen()), Y: someFloats(2, 4), IDs: []uint64{7, 8}}
		params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
		loss := func(train bool) float64 {
			w.Forward(params, b, Key{Seed: 1, Step: 2}, train)
			return w.Losses()[0] + w.Losses()[1]
		}
		m.Init(1, params)
		if dropped, base := loss(true), loss(false); dropped != base {
			t.Errorf("%s: the first loss is %v, but that of the base is %v", name, dropped, base)
		}
		kernel.Scale(params, someFloats(3, len(params)), 0.4)
		if whole, dropped := loss(false), loss(true); whole == dropped {
			t.Errorf("%s: dropout does not change the loss of trained adapters", name)
		}
		w.Backward(params, grads, nil)
		for _, x := range m.Tensors() {
			for i := x.Off; i < x.Off+x.Len && x.Use == Weight; i++ {
				const h = 0x1p-8
				at := params[i]
				params[i] = at + h
				above := loss(true)
				params[i] = at - h
				want := (above - loss(true)) / (2 * h)
				params[i] = at
				if math.Abs(float64(grads[i])-want) > 2e-4+0.01*math.Abs(want) {
					t.Fatalf("%s: element %d of %s has the gradient %v, want %v", name, i-x.Off, x.Name, grads[i], want)
				}
			}
		}
	}
}
