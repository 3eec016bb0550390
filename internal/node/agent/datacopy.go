package agent

import (
	"context"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// A run that machines join without data depends on the node that has the data. Each joined node therefore copies all
// data in the background, and announces when its copy is complete.
//
// With shards, a node loads only what it computes, and the run keeps depending on the nodes that have all data. The
// exception are hosts and pods, whose client may leave only when two of them have everything, unless they read a
// bucket.

// firstDataCopy returns how much of the data the node has when it starts.
func (a *agent) firstDataCopy() view.DataCopy {
	switch from := a.cfg.FromPeers; {
	case from == nil || from.OwnData:
		return view.OwnData
	case a.cfg.Joined != nil && a.copiesAllData():
		return view.CopyingData
	}
	return view.RemoteData
}

// copiesAllData reports whether the node takes part in copying the data.
func (a *agent) copiesAllData() bool {
	if readsItself := a.cfg.FromPeers == nil || a.cfg.FromPeers.OwnData; readsItself && a.task.InPlace != nil {
		return false // it loads the row groups that others ask for
	}
	return !a.task.Sharded() || a.isDispatched()
}

// isDispatched reports whether the client of --hosts or --kubernetes has started the node.
func (a *agent) isDispatched() bool { return a.cfg.Joined != nil && a.cfg.Gossip.Discover != nil }

// replicateData takes this node's part in copying the data, until that is done or ctx ends.
func (a *agent) replicateData(ctx context.Context) {
	if !a.copiesAllData() {
		return
	}
	if a.cfg.Joined == nil && !notify.Wait(ctx, a.server.invited, 0) { // once it has invited a machine, it needs all blocks in order to serve them
		return
	}
	err := dataset.Fetch(ctx, a.task.AllData)
	if err == nil && a.task.Test != nil {
		err = dataset.Fetch(ctx, a.task.Test)
	}
	if ctx.Err() != nil {
		return
	}
	has := view.CopiedData
	if err != nil {
		has = view.RemoteData
		a.log.Warn("cannot copy all data to this machine, so the run depends on their source: raise --data-cache, or free disk space", "error", err)
	}
	if a.firstDataCopy() == view.OwnData {
		return
	}
	a.queue.post(func() {
		a.host.HasData(has)
		if has == view.CopiedData {
			a.Report(report.Event{Time: time.Now(), Kind: string(report.EventData), Step: a.host.Node().State().Step, Node: a.self.ID, Text: "this node has a copy of all data"})
		}
	})
}
