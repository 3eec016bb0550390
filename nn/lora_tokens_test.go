package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// The reference is the same model with the deltas merged into tables that are trained in full.
func TestTrainableTokensAreRowsOfAFullyTrainedTable(t *testing.T) {
	t.Parallel()
	const vocabulary, d = 50, 6
	b := paddedBatch(11)
	b.Y = slices.Clone(b.X)
	slices.Reverse(b.Y)
	ids := []int{int(slices.Max(b.X)), 1}
	for name, end := range map[string][]LayerSpec{
		"tied":   {&Shared{Layer: "tokens", Reverse: true}, NewActivation("softmax")},
		"untied": {NewDense(vocabulary, "softmax")},
	} {
		e := NewEmbedding(vocabulary, d)
		e.Name, e.MaskZero = "tokens", true
		spec := Spec{Layers: append([]LayerSpec{e, NewTransformerDecoder(8, 2)}, end...), Loss: sparseCE, Lora: &Lora{Rank: 1, TrainableTokenIndices: ids}}
		target := Target{Len: words, Classes: vocabulary, Sequence: true}
		m, full := mustBuild(t, spec, []int{words}, target), mustBuild(t, Spec{Layers: spec.Layers, Loss: sparseCE}, []int{words}, target)
		params := someFloats(7, m.NumParams())
		kernel.Scale(params, params, 0.3)
		gradient := func(w *Workspace, params []float32) []float32 {
			grads := slices.Repeat([]float32{5}, len(params))
			w.Forward(params, b, Key{}, true)
			w.Backward(params, grads, nil)
			return grads
		}
		got := gradient(m.NewWorkspace(b.N), params)
		if !slices.Equal(got, gradient(m.NewLossWorkspace(b.N), params)) {
			t.Errorf("%s: the blocked loss has another gradient", name)
		}
		x := slices.Repeat([]float32{1, 2, float32(ids[0])}, words)[:words]
		decoder, err := NewDecoder(spec, []int{words}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if whole := m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: x}, Key{}, false); !sameBits(decoder.Read(params, x[:3], 3), whole[:3*vocabulary]) {
			t.Errorf("%s: the decoder has other outputs", name)
		}

		m.MergeAdapters(params)
		want, deltas := gradient(full.NewWorkspace(b.N), split(m, full, params)), 0
		for _, a := range m.adapted {
			table := find(full, a.kernel.Name).of(want)
			for j, id := range a.tokens.ids {
				deltas++
				for k, g := range a.tokens.of(got, j) {
					at := id*d + k
					if a.transposed {
						at = k*vocabulary + id
					}
					if g == 0 || math.Abs(float64(g-table[at])) > 1e-5 {
						t.Fatalf("%s: the gradient of token %d in %s is %v, want %v", name, id, a.kernel.Name, g, table[at])
					}
				}
			}
		}
		if tables := 3 - len(end); deltas != tables*len(ids) {
			t.Errorf("%s: %d rows are trained, want %d in each of %d tables", name, deltas, len(ids), tables)
		}

		spec.Lora.TrainableTokenIndices = []int{vocabulary}
		if _, err := Build(spec, []int{words}, target); err == nil || !strings.Contains(err.Error(), "lora.trainable_token_indices: 50 is not allowed") {
			t.Errorf("%s: %v for a token beyond the vocabulary", name, err)
		}
	}
}
