package agent

import (
	"context"
	"errors"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/backbone"
)

// featuresFile is the name under which the server sends the features that this node has computed. Offsets count them.
const featuresFile = "features"

// featuresEvery is how often a node asks the others for features that they have computed since.
const featuresEvery = 500 * time.Millisecond

// takeFeatures copies what the frozen first layers of the model make of samples from the nodes that have computed it, until ctx
// ends. Without an answer, this node computes it itself.
func (a *agent) takeFeatures(ctx context.Context) {
	tick := time.NewTicker(featuresEvery)
	defer tick.Stop()
	taken := map[view.Node]int64{} // how many a node has sent; -1 for one that computes wrongly
	for {
		changed := a.peers.change()
		for _, f := range a.peers.training() {
			if n := f.Node(); f.ID != a.self.ID && f.Trajectory == a.task.Trajectory && taken[n] >= 0 {
				taken[n] = a.featuresOf(ctx, f, taken[n])
			}
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// featuresOf takes the features of a node from a number on, and returns the number of the next one.
func (a *agent) featuresOf(ctx context.Context, f view.Fact, next int64) int64 {
	for ctx.Err() == nil {
		b, err := a.client.Part(ctx, f.Addr, rpc.PartRequest{Name: featuresFile, Offset: next, Length: rpc.MaxPart}, rpc.MaxPart, partSilence)
		if err != nil {
			a.log.Debug("a node sends no features", "peer", f.ID, "addr", f.Addr, "error", err)
			return next
		}
		n, err := a.task.Backbone.Import(ctx, b)
		if errors.Is(err, backbone.ErrWrongFeatures) {
			a.log.Warn("a node has sent wrong features of samples; this node computes them itself", "peer", f.ID, "addr", f.Addr, "error", err)
			return -1
		}
		if err != nil {
			a.log.Debug("features of a node can't be checked", "peer", f.ID, "error", err)
			return next
		}
		if n == 0 {
			return next
		}
		next += int64(n)
		a.log.Debug("a node has sent features of samples", "peer", f.ID, "samples", n)
	}
	return next
}
