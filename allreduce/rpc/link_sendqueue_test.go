package rpc

import (
	"testing"

	"github.com/dlnode/dlnode/allreduce"
)

// Packed copies of all frames that wait for a slow link would take as much memory as the gradient.
func TestABacklogOfFramesIsNotPackedAhead(t *testing.T) {
	g := &Group{cfg: GroupConfig{Packing: PackAlways}}
	g.links = []*link{newLink(g, 0)}
	for range 100 {
		outlet{g}.Send([]int{0}, allreduce.Frame{Kind: allreduce.Reduce, Payload: make([]byte, 16<<10)})
	}
	if packed := 100 - g.inUse.Load(); packed != 0 {
		t.Errorf("%d frames were packed", packed)
	}
}
