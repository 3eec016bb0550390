package nn

import (
	"slices"
	"testing"
)

// gradientsByName returns the gradient of each tensor of a model with an embedding, for a batch with padding.
func gradientsByName(t *testing.T, sparse bool) map[string][]float32 {
	embedding := NewEmbedding(9, 3)
	embedding.Sparse = sparse
	spec := Spec{
		Layers: []LayerSpec{embedding, NewLSTM(2), NewDense(1, "linear")},
		Loss:   "mean_squared_error",
		Padded: true,
	}
	m, err := Build(spec, []int{3}, Target{Len: 1})
	if err != nil {
		t.Fatal(err)
	}
	params, grads := make([]float32, m.NumParams()), make([]float32, m.NumDenseParams())
	m.Init(1, params)
	w := m.NewWorkspace(3)
	x := []float32{8, 2, 8, 2, padding, padding, 5, 8, padding}
	w.Forward(params, &Batch{N: 3, X: x, Y: []float32{1, -1, 2}, IDs: make([]uint64, 3)}, Key{}, true)
	end := len(grads)
	w.Backward(params, grads, func(lo, hi int) {
		if hi != end {
			t.Errorf("elements %d to %d are reported after those from %d on", lo, hi, end)
		}
		end = lo
	})
	if end != 0 {
		t.Errorf("the first %d elements are not reported", end)
	}

	whole := slices.Concat(grads, make([]float32, len(params)-len(grads)))
	for i, table := range m.SparseTables() {
		gradient := w.RowGradient(i)
		for k, index := range gradient.Rows {
			copy(row(table.of(whole), int(index), 3), row(gradient.Values, k, 3))
		}
	}
	byName := map[string][]float32{}
	for _, x := range m.Tensors() {
		byName[x.Name] = x.of(whole)
		if x.Sparse != (sparse && x.Name == "embedding/embeddings") {
			t.Errorf("%s has Sparse %v", x.Name, x.Sparse)
		}
	}
	return byName
}

func TestASparseEmbeddingHasTheGradientOfADenseOne(t *testing.T) {
	sparse := gradientsByName(t, true)
	for name, want := range gradientsByName(t, false) {
		if !slices.Equal(sparse[name], want) || slices.Max(want) == slices.Min(want) && len(want) > 1 {
			t.Errorf("%s: got %v, want %v, which is not constant", name, sparse[name], want)
		}
	}
}
