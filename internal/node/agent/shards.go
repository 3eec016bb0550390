package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// prepareShards is called before each computation of a task with remote shards. own is Attempt.Shards.
func (a *agent) prepareShards(own shard.Range) {
	a.lenders.Store(new(a.host.Node().Lenders()))
	if own == a.localized || own.Len() == 0 {
		return
	}
	a.localized = own
	wanted := dataset.Localize(a.task.AllData, localityOf(a.task, own))
	if wanted <= a.wantedCache {
		return
	}
	a.wantedCache = wanted
	other := "set shuffle_window"
	if a.task.Plan.Shards.Window > 0 {
		other = "reduce shuffle_window"
	}
	const text = "the data cache is too small for the %d shards of this node, so it will download them many times in " +
		"each epoch: use --data-cache %dMiB or more, add nodes, or %s in a new run"
	a.log.Warn(fmt.Sprintf(text, own.Len(), (wanted+1<<20-1)>>20, other))
}

// localityOf describes how a node that owns some shards reads the task's AllData.
func localityOf(t *step.Task, own shard.Range) (l dataset.Locality) {
	validationStart := t.AllData.Len() - t.EvalPlan.N
	for k := range t.Plan.MaxMicrobatches() {
		lo, hi := t.Plan.Shard(k)
		window, windows := hi-lo, 1
		if w := t.Plan.Shards.Window; w > 0 && w < window {
			window, windows = w, 2 // the shards don't change their windows at the same time
		}
		for start := lo; start < hi; start += window {
			l.Starts = append(l.Starts, start)
		}
		if own.Lo <= k && k < own.Hi {
			l.Ranges += windows
			l.Samples += min(windows*window, hi-lo)
		}
		if t.Validation != nil {
			first := step.EvaluationShare(t, 0, shard.Range{Lo: k, Hi: k + 1}).Lo
			l.Starts = append(l.Starts, validationStart+first*t.EvalPlan.Micro)
		}
	}
	l.Starts = append(l.Starts, t.Train.Len())
	return l
}

// relayData lets other nodes read all shards, or all of a bucket, through this one, if it has a source outside the
// cluster.
func (a *agent) relayData() {
	if a.isSourceOfShards() || a.task.Supply.InBucket {
		dataset.Relay(a.task.AllData)
		dataset.Relay(a.task.Test)
	}
}

// isSourceOfShards reports whether the task has shards, and this node reads them from outside the cluster.
func (a *agent) isSourceOfShards() bool {
	return a.task.Sharded() && (a.firstDataCopy() == view.OwnData || a.usesFallback)
}

// serveData answers a request for a file of the dataset. The source of the shards never reads those of other nodes
// itself, so it logs the first one that it cannot serve.
func (s *server) serveData(ctx context.Context, name string, r rpc.PartRequest) ([]byte, error) {
	part, err := s.data.part(ctx, name, r.Offset, r.Length)
	if s.agent.task.Supply.Groups > 0 && errors.Is(err, fs.ErrNotExist) { // the request was only for cached rows
		return part, err
	}
	if errors.Is(err, access.ErrFailing) { // the guard has warned of it
		return nil, err
	}
	if err != nil && r.Length > 0 && ctx.Err() == nil && s.agent.isSourceOfShards() && !s.unserved.Swap(true) {
		s.agent.log.Warn("cannot read data for another node, which waits for it; restore the data", "error", err)
	}
	return part, err
}

// leavesAssessmentToOthers reports whether this node would download samples to assess the final model, although another
// node assesses it. That is the first with its own source of data, which also computes the final scores.
func (a *agent) leavesAssessmentToOthers() bool {
	isEarlier := func(f view.Fact) bool {
		finishes := f.Finished || !f.Leaving
		goesFirst := f.Data == view.OwnData && (f.ID < a.self.ID || a.isHelped())
		return f.Trajectory == a.task.Trajectory && finishes && goesFirst
	}
	downloads := a.task.ReadsRemoteShards() && a.isSourceOfShards() || a.isHelped()
	return downloads && slices.ContainsFunc(a.host.Node().Views().PeersAtEnd(), isEarlier)
}
