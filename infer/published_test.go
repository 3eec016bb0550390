package infer_test

import (
	"errors"
	"math"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/infer"
)

// tinyBERT is resolved before TestMain changes the working directory.
var tinyBERT = must(filepath.Abs("../internal/family/testdata/bert"))

// The expected values are those of Transformers, from want.json in the model's directory.
func TestAPublishedModelPredictsWithItsOwnHead(t *testing.T) {
	t.Parallel()
	model, err := infer.Load(tinyBERT)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"pos", "neutral", "neg"}; !slices.Equal(model.ClassNames, want) {
		t.Errorf("the classes are %v, want %v", model.ClassNames, want)
	}
	check := func(m *infer.Model, input infer.Input, want float64) {
		t.Helper()
		p, err := m.Predict(t.Context(), input)
		if err != nil || p.Classes[0].Name != "neg" || math.Abs(float64(p.Classes[0].Probability)-want) > 1e-6 {
			t.Errorf("got %v, %v; want neg with probability %v", p.Classes, err, want)
		}
	}
	check(model, infer.Text("The good Café"), 0.5072197)

	pairs, err := model.With(infer.Options{Pair: [2]string{"a", "b"}})
	if err != nil {
		t.Fatal(err)
	}
	check(pairs, infer.Row{"a": "the film", "b": "good [SEP] soup"}, 0.5056931)
	if _, err := pairs.Predict(t.Context(), infer.Text("")); !errors.Is(err, infer.ErrIncompatible) {
		t.Errorf("a single text for a pair: %v", err)
	}
	if model, err = pairs.With(infer.Options{}); err != nil {
		t.Fatal(err)
	}
	check(model, infer.Text("The good Café"), 0.5072197)
}
