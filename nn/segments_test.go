package nn

import (
	"math"
	"slices"
	"testing"
)

func TestSegmentsAndOffsetPositionsAreAddedAndLearned(t *testing.T) {
	t.Parallel()
	e := NewTokenAndPositionEmbedding(3, 4, 1)
	e.NumSegments, e.PositionOffset, e.MaskZero = 2, 2, true
	m := mustBuild(t, Spec{Layers: []LayerSpec{e, &GlobalAveragePooling1D{}}, Loss: "mean_absolute_error"}, []int{4}, Target{Len: 1})
	params := []float32{ /* tokens */ 0, 1, 2 /* segments */, 10, 20 /* positions */, -1, -1, 100, 200, 300, 400}
	b := &Batch{N: 2, IDs: []uint64{0, 1}, X: []float32{1, 2, 3 + 2, 3 + 1, 2, 3 + 1, 0, 0}, Y: []float32{0, 0}}
	w := m.NewWorkspace(2)
	if got, want := w.Forward(params, b, Key{}, true), []float32{(111 + 212 + 322 + 421) / 4.0, (112 + 221) / 2.0}; !slices.Equal(got, want) {
		t.Errorf("got the outputs %v, want %v", got, want)
	}
	if m.CheckInput([]float32{5, 0, 0, 0}) != nil || m.CheckInput([]float32{6, 0, 0, 0}) == nil {
		t.Error("the valid inputs must be 0 to 5")
	}
	grads := slices.Repeat([]float32{float32(math.NaN())}, len(params))
	w.Backward(params, grads, nil)
	if want := []float32{0, 1, 1, 1, 1, 0, 0, 0.75, 0.75, 0.25, 0.25}; !slices.Equal(grads, want) {
		t.Errorf("got the gradients %v, want %v", grads, want)
	}
}
