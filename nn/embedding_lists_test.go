package nn

import (
	"slices"
	"testing"
)

// Lists of IDs rely on this: their padding must cost no row in the exchange.
func TestAPooledSparseEmbeddingHasNoRowForPadding(t *testing.T) {
	embedding := NewEmbedding(9, 1)
	embedding.Sparse, embedding.MaskZero = true, true
	spec := Spec{Layers: []LayerSpec{embedding, &GlobalAveragePooling1D{}}, Loss: "mean_squared_error"}
	m, err := Build(spec, []int{6}, Target{Len: 1})
	if err != nil {
		t.Fatal(err)
	}
	params, w := []float32{100, 1, 2, 3, 4, 5, 6, 7, 8}, m.NewWorkspace(2)
	x := []float32{8, 2, 8, 6, 0, 0, 5, 0, 0, 0, 0, 0}
	means := w.Forward(params, &Batch{N: 2, X: x, Y: []float32{0, 0}, IDs: make([]uint64, 2)}, Key{}, true)
	if !slices.Equal(means, []float32{6, 5}) {
		t.Errorf("the means are %v, want 6 and 5", means)
	}
	w.Backward(params, nil, func(lo, hi int) {})
	if rows := w.RowGradient(0).Rows; !slices.Equal(rows, []uint32{8, 2, 6, 5}) {
		t.Errorf("the gradient has the rows %v, want 8, 2, 6 and 5", rows)
	}
}
