package catchup

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzRows takes any bytes for the rows of sparse tables in a log entry. Accepted rows have only one encoding.
func FuzzRows(f *testing.F) {
	f.Add(tensors.Bytes([]float32{2, 0, 7, 1, 2, 3, 4, 1, 4, 5}))
	f.Add(tensors.Bytes([]float32{0, 0}))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		packed := make([]float32, len(b)/4)
		if ReadElements(packed, b, false) != nil {
			return
		}
		means, err := unpackRows(twoTables, packed)
		if err != nil {
			return
		}
		same := func(x, y float32) bool { return x == y || x != x && y != y }
		if again := packRows(twoTables, means); !slices.EqualFunc(again, packed, same) {
			t.Errorf("%v is packed as %v", packed, again)
		}
	})
}
