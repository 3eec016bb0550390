package nn

import (
	"strings"
	"testing"
)

func TestBuildingDoesNotAllocateForAHugeInput(t *testing.T) {
	bilinear := NewUpSampling2D(Pair{1, 2})
	bilinear.Interpolation = "bilinear"
	for _, c := range []struct {
		layer LayerSpec
		input []int
	}{
		{NewRescaling(2), []int{1 << 30}},
		{&Permute{Dims: []int{2, 1, 3}}, []int{1 << 15, 1 << 15, 1}},
		{bilinear, []int{1, 1 << 29, 1}},
		{NewRelativePositionBias(1), []int{1 << 30, 1}},
	} {
		_, err := countOutputs([]LayerSpec{c.layer}, c.input)
		if err == nil || !strings.Contains(err.Error(), "the limit of 67108864 precomputed values") {
			t.Errorf("%s: %v", c.layer.Kind(), err)
		}
	}
}
