package swarm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzIndex changes the list of tensors in the index that a peer sends. The pieces of an accepted one fit the limit.
func FuzzIndex(f *testing.F) {
	const limit = 8 << 20
	blocks := floats.Make("Q4_K/256", 512)
	blocks.Blocks.Data[0] = 1
	seed := Of(&checkpoint.Snapshot{
		Model: []checkpoint.Tensor{checkpoint.Tensor{Name: "kernel", Shape: []int{256, 2}}.With(blocks)},
		State: []checkpoint.Tensor{{Name: "m", Shape: []int{2}, Data: []float32{1, 0.1}}},
	})
	if _, err := Empty(seed.index, limit); err != nil {
		f.Fatal(err)
	}
	list, blob, _ := bytes.Cut(seed.index, []byte("\n"))
	f.Add(list)

	fuzz.Run(f, func(t *testing.T, list []byte) {
		s, err := Empty(slices.Concat(list, []byte("\n"), blob), limit)
		if err != nil {
			return
		}
		size := int64(0)
		for _, p := range s.pieces {
			if size += p.size(); p.size() > PieceBytes || size > limit {
				t.Fatalf("a piece has %d bytes, and all up to it have %d", p.size(), size)
			}
		}
	})
}
