package catchup

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/rowsum"
	"github.com/dlnode/dlnode/nn"
)

var twoTables = []nn.SparseTable{{Tensor: nn.Tensor{Shape: []int{1 << 24, 2}}}, {Tensor: nn.Tensor{Shape: []int{5, 1}}}}

func TestRowsArePackedInOneOrderOnAllMembers(t *testing.T) {
	const last = 1<<24 - 1
	first := rowsum.Rows{Indices: []uint32{last, 0}, Values: []float32{1, 2, 3, 4}}
	second := rowsum.Rows{Indices: []uint32{7}, Values: []float32{5, 6}}
	want := []float32{3, 0, 7, last, 3, 4, 5, 6, 1, 2, 0}
	for _, parts := range [][]rowsum.Rows{{first, second}, {second, {}, first}} {
		if got := packRows(twoTables, [][]rowsum.Rows{parts, nil}); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	sorted := rowsum.Rows{Indices: []uint32{0, 7, last}, Values: []float32{3, 4, 5, 6, 1, 2}}
	if got, err := unpackRows(twoTables, want); err != nil || !reflect.DeepEqual(got, [][]rowsum.Rows{{sorted}, nil}) {
		t.Errorf("unpacked %v, with the error %v", got, err)
	}
}

func TestInvalidRowsAreRejected(t *testing.T) {
	for name, packed := range map[string][]float32{
		"no rows":                {},
		"one table of two":       {0},
		"too few values":         {0, 2, 1, 3, 9},
		"too many values":        {0, 1, 1, 9, 9},
		"a row beyond the table": {0, 1, 5, 9},
		"a repeated row":         {0, 2, 1, 1, 9, 9},
		"a fraction":             {0, 1, 0.5, 9},
		"a negative count":       {0, -1},
		"NaN":                    {float32(math.NaN()), 0},
	} {
		if _, err := unpackRows(twoTables, packed); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
