package agent

import (
	"context"
	"errors"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// featuresEvery is the interval at which a node asks the others for new cached features.
const featuresEvery = 500 * time.Millisecond

// copyFeatures copies the cached features of the frozen backbone from other nodes until ctx ends. This node computes any that it doesn't
// receive.
func (a *agent) copyFeatures(ctx context.Context) {
	taken := map[view.Node]int64{} // how many each node has sent; -1 for a node that sent incorrect ones
	for ctx.Err() == nil {
		changed := a.peers.changed.Next()
		for _, f := range a.others() {
			if n := f.Node(); taken[n] >= 0 {
				taken[n] = a.featuresOf(ctx, f, taken[n])
			}
		}
		notify.Wait(ctx, changed, featuresEvery)
	}
}

// featuresOf copies the features of a node starting at an offset, and returns the next offset.
func (a *agent) featuresOf(ctx context.Context, f view.Fact, next int64) int64 {
	for ctx.Err() == nil {
		b, err := pull.Features.Get(ctx, a.client, f.Addr, next, rpc.MaxPart)
		if err != nil {
			a.log.Debug("copying cached features from a peer failed", "peer", f.ID, "addr", f.Addr, "error", err)
			return next
		}
		n, err := a.task.Backbone.Import(ctx, b)
		if errors.Is(err, backbone.ErrWrongFeatures) {
			a.log.Warn("a peer sent incorrect cached features; computing them locally", "peer", f.ID, "addr", f.Addr, "error", err)
			return -1
		}
		if err != nil {
			a.log.Debug("cannot verify the cached features of a peer", "peer", f.ID, "error", err)
		}
		if err != nil || n == 0 {
			return next
		}
		next += int64(n)
		a.log.Debug("copied cached features from a peer", "peer", f.ID, "samples", n)
	}
	return next
}
