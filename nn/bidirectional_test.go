package nn

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A run that began with the first release keeps its rules: there, padding had the outputs of the step before.
func TestOutputsOfPaddingByVersion(t *testing.T) {
	t.Parallel()
	words, inner := NewEmbedding(4, 2), NewGRU(1)
	words.MaskZero, inner.ReturnSequences = true, true
	for version, wantZero := range map[int]bool{numerics.V2: false, numerics.Newest: true, 0: true} {
		m, err := Build(Spec{Layers: []LayerSpec{words, NewBidirectional(inner), NewFlatten()}, Loss: meanSquared, Numerics: version}, []int{3}, Target{Len: 6})
		if err != nil {
			t.Fatal(err)
		}
		params := make([]float32, m.NumParams())
		m.Init(1, params)
		y := m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: []float32{1, 0, 2}}, Key{}, false)
		if zero := slices.Equal(y[2:4], []float32{0, 0}); zero != wantZero {
			t.Errorf("version %d: the outputs of padding are %v", version, y[2:4])
		}
	}
}
