package web

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/nn"
)

// Browsers read all numbers as float64.
func TestSettingsKeepIntegers(t *testing.T) {
	t.Parallel()
	got, err := Settings([]byte(`{"name": "x", "seed": 18446744073709551615, "epochs": 9007199254740992, "optimizer": {"sgd": {"learning_rate": 1e-3, "nesterov": false}}, "steps": [1, 2], "clip": null}`))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"seed": "18446744073709551615", "epochs": 9007199254740992.0, "optimizer": "sgd", "optimizer.learning_rate": 0.001, "optimizer.nesterov": false,
		"steps": got["steps"],
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestALayerHasTheParametersOfThoseInsideIt(t *testing.T) {
	words := nn.NewTokenAndPositionEmbedding(9, 4, 8)
	layers := []nn.LayerSpec{words, nn.NewTransformerEncoder(16, 2), nn.NewFlatten(), nn.NewDense(1, "linear")}
	m, err := nn.Build(nn.Spec{Layers: layers, Loss: "mean_squared_error"}, []int{4}, nn.Target{Len: 1})
	if err != nil {
		t.Fatal(err)
	}
	// Vectors of words and positions; four projections with biases, two normalizations, two dense layers; the last layer.
	want := []int{(9 + 4) * 8, 4*(8*8+8) + 2*2*8 + (8*16 + 16) + (16*8 + 8), 0, 4*8 + 1}
	var got []int
	for _, l := range Layers(m) {
		got = append(got, l.Parameters)
	}
	if !slices.Equal(got, want) {
		t.Errorf("parameters %v, want %v", got, want)
	}
}
