package family

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

func TestAMatrixOfSeveralTilesIsTransposed(t *testing.T) {
	shape, x := []int{101, 203}, make([]uint16, 101*203)
	for i := range x {
		x[i] = uint16(i)
	}
	if !slices.Equal(transpose(nil, x, shape, linearAxes), ndarray.Permute(x, shape, linearAxes...)) {
		t.Error("the result differs from the general permutation")
	}
}
