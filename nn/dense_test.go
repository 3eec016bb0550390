package nn

import (
	"math"
	"testing"
)

// Bands end within rows unless the units divide their length.
func TestBandsAreTheGradientOfBackward(t *testing.T) {
	for _, units := range []int{256, 333, 1100} {
		const inputs, n = 530, 3
		hidden := NewDense(units, "tanh")
		hidden.UseBias = units != 333
		m := mustBuild(t, Spec{Loss: meanSquared, Layers: []LayerSpec{NewDense(inputs, "tanh"), hidden, NewDense(2, "linear")}}, []int{3}, Target{Len: 2})
		params, b := someFloats(1, m.NumParams()), &Batch{N: n, X: someFloats(2, 3*n), Y: someFloats(3, 2*n)}
		w, want := m.NewWorkspace(n), make([]float32, m.NumParams())
		w.Forward(params, b, Key{}, false)
		w.Backward(params, want, nil)

		got, grads := make([]float32, len(want)), make([]float32, len(want))
		fill(grads, float32(math.NaN()))
		kernel, next, bands := m.Tensors()[2], len(want), 0
		w.Forward(params, b, Key{}, false)
		w.BackwardInParts(params, grads, true, func(lo int, part []float32) {
			if lo+len(part) != next {
				t.Fatalf("%d units: part [%d, %d) comes when %d is next", units, lo, lo+len(part), next)
			}
			if at := lo - kernel.Off; at >= 0 && at < kernel.Len {
				bands++
				if at%bandUnit != 0 {
					t.Errorf("%d units: a band begins at element %d", units, at)
				}
			}
			next = lo
			copy(got[lo:], part)
		})
		if next != 0 || bands < 3 || !sameBits(got, want) {
			t.Errorf("%d units: %d bands, parts down to %d, same gradient: %v", units, bands, next, sameBits(got, want))
		}
		if g := kernel.of(grads); g[0] == g[0] || g[len(g)-1] == g[len(g)-1] {
			t.Errorf("%d units: bands are written to the whole gradient", units)
		}
	}
}
