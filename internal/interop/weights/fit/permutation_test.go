package fit

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/nn"
)

// A table whose rows have an image, too: the columns stay where they are, and the pixels after them don't.
func TestPermutationOfSeveralInputs(t *testing.T) {
	t.Parallel()
	parts := []nn.Input{{Name: "photo", Shape: []int{2, 1, 2}}, {Name: "columns", Shape: []int{3}}}
	pixels, both, last := nn.NewFlatten(), nn.NewConcat(), nn.NewDense(1, "linear")
	pixels.Name, pixels.Inputs, both.Inputs = "pixels", "photo", nn.NamesOf("columns", "pixels")
	spec := nn.Spec{Layers: []nn.LayerSpec{pixels, both, last}, Inputs: parts, Loss: "mean_squared_error"}
	m, err := nn.Build(spec, []int{7}, nn.Target{Len: 1})
	if err != nil {
		t.Fatal(err)
	}
	all := layersOf(m, []int{7}, parts)
	if want := (permutation{0, 1, 2, 3, 5, 4, 6}); len(all) != 1 || !slices.Equal(all[0].in, want) {
		t.Errorf("got %+v, want one layer that takes %v", all, want)
	}
}
