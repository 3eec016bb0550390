package inference

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/nn"
)

func TestChoices(t *testing.T) {
	nan := float32(math.NaN())
	for _, c := range []struct {
		loss string
		out  []float32
		k    int
		want []Choice
	}{
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 1, []Choice{{1, 0.5}}},
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 2, []Choice{{1, 0.5}, {2, 0.3}}},
		{"sparse_categorical_crossentropy", []float32{nan, 0.5, nan}, 1, []Choice{{1, 0.5}}},
		{"categorical_crossentropy", []float32{0.2, 0.4, 0.4}, 9, []Choice{{1, 0.4}, {2, 0.4}, {0, 0.2}}},
		{"binary_crossentropy", []float32{0.75}, 1, []Choice{{1, 0.75}}},
		{"binary_crossentropy", []float32{0.5}, 1, []Choice{{0, 0.5}}},
		{"binary_crossentropy", []float32{0.25}, 2, []Choice{{0, 0.75}, {1, 0.25}}},
		{"binary_crossentropy", []float32{0.25, 0.75}, 1, nil},
		{"mean_squared_error", []float32{3}, 1, nil},
	} {
		p := &Predictor{loss: c.loss}
		if got := p.Choices(c.out, c.k); !slices.Equal(got, c.want) {
			t.Errorf("%s, %v: got %v, want %v", c.loss, c.out, got, c.want)
		}
	}
}

func TestLargeSamplesReduceTheMicrobatch(t *testing.T) {
	for size, want := range map[int]int{8: 32, 1024: 4, 4000: 1} {
		spec := nn.Spec{Loss: "mean_squared_error", Layers: []nn.LayerSpec{nn.NewConv2D(8, nn.Pair{3, 3}, "linear"), &nn.GlobalAveragePooling2D{}, nn.NewDense(1, "linear")}}
		m, err := nn.Build(spec, []int{size, size, 1}, nn.Target{Len: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := microbatchSize(m, 32); got != want {
			t.Errorf("images of %d pixels a side: %d at a time, want %d", size, got, want)
		}
	}
}
