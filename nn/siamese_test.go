package nn

import (
	"math"
	"slices"
	"testing"
)

// sampleLosses returns the losses that compare an output with its label. Package family compares the others with sentence-transformers.
func sampleLosses() []string {
	return slices.DeleteFunc(Losses(), func(name string) bool { return LossOf(name).Labels.ComparesTexts() })
}

// Each text is one token, which is also its ID.
func TestRankingLossWithRepeatedMissingAndSeveralRightDocuments(t *testing.T) {
	table := NewEmbedding(9, 2)
	table.MaskZero = true
	m := mustBuild(t, Spec{Layers: []LayerSpec{table, &GlobalAveragePooling1D{}}, Loss: ranking, Siamese: true}, []int{3, 1}, Target{Len: 4})
	b := &Batch{
		N: 3, X: []float32{1, 4, 5, 2, 6, 0, 3, 4, 7}, W: []float32{1, 2, 1},
		Y: []float32{1, 4, 5, 5, 2, 6, -1, 7, 3, 4, 7, -1},
	}
	var params []float32
	for token := range 9 {
		sin, cos := math.Sincos(0.1 * float64(token))
		params = append(params, float32(2*sin), float32(2*cos))
	}
	choice := func(query, right float64, negatives ...float64) float64 {
		sum := 1.0
		for _, wrong := range negatives {
			sum += math.Exp(20 * (math.Cos(0.1*(query-wrong)) - math.Cos(0.1*(query-right))))
		}
		return math.Log(sum)
	}
	want := []float64{(choice(1, 4, 6, 7) + choice(1, 5, 6, 7)) / 2, 2 * choice(2, 6, 4, 5), choice(3, 4, 5, 6, 7)}
	w, grads := m.NewWorkspace(b.N), make([]float32, len(params))
	w.Forward(params, b, Key{}, false)
	if !slices.EqualFunc(w.Losses(), want, func(a, b float64) bool { return math.Abs(a-b) < 1e-4 }) {
		t.Fatalf("got the losses %v, want %v", w.Losses(), want)
	}
	w.Backward(params, grads, nil)
	moved := func(i int, by float32) float64 {
		other := slices.Clone(params)
		other[i] += by
		w.Forward(other, b, Key{}, false)
		return w.Losses()[0] + w.Losses()[1] + w.Losses()[2]
	}
	for i, g := range grads {
		slope := (moved(i, 0.01) - moved(i, -0.01)) / 0.02
		if !(math.Abs(slope-float64(g)) < 2e-3) {
			t.Errorf("parameter %d: got the gradient %v, want %v", i, g, slope)
		}
	}
}
