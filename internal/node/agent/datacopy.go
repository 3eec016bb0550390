package agent

import (
	"context"
	"slices"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/view"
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
	switch from := a.cfg.source().FromPeers; {
	case from == nil || from.OwnData:
		return view.OwnData
	case a.cfg.Joined != nil && a.copiesAllData():
		return view.CopyingData
	}
	return view.RemoteData
}

// announceHelp tells the others while this node reads through them, since its own source fails. They then know that the
// run depends on them, and do not leave the final scores to it. The last node with a source remains one.
func (a *agent) announceHelp() {
	if a.firstDataCopy() != view.OwnData || a.host.Node().Ended() {
		return
	}
	hasData := func(f view.Fact) bool { return f.Trajectory == a.task.Trajectory && f.Data.Complete() && !f.Leaving }
	isHelped := a.task.Supply.Cache.Activity().Helped && slices.ContainsFunc(a.host.Node().Views().Peers(), hasData)
	switch {
	case isHelped == a.isHelped():
	case isHelped:
		a.host.HasData(view.RemoteData)
	default:
		a.host.HasData(view.OwnData)
	}
}

// isHelped reports whether the node has announced that its own source fails.
func (a *agent) isHelped() bool {
	return a.firstDataCopy() == view.OwnData && a.host.Node().Views().Fact().Data == view.RemoteData
}

// hasSourceOrCopy reports whether the node has all data, or a source that may work at any time.
func (a *agent) hasSourceOrCopy() bool {
	return a.host.Node().Views().Fact().Data.Complete() || a.isHelped()
}

// copiesAllData reports whether the node takes part in copying the data.
func (a *agent) copiesAllData() bool {
	if readsItself := a.cfg.FromPeers == nil || a.cfg.FromPeers.OwnData; readsItself && a.task.Supply.Groups > 0 {
		return false // it loads the row groups that others ask for
	}
	return !a.task.Sharded() || a.isDispatched()
}

// dataCopy is a running copy of the data that the node's steps would read.
type dataCopy struct {
	began time.Time
	until int64 // the value of peerData.copied at which it is complete, if nothing was cached
	from  int64 // that value at the beginning
}

// beginDataCopy starts the estimate of dataLeft. A step with shards reads only a small part of the data.
func (a *agent) beginDataCopy() {
	if a.firstDataCopy() == view.CopyingData && !a.task.Sharded() {
		from := a.peers.copied.Load()
		a.dataCopy.Store(&dataCopy{time.Now(), from + dataset.RemoteBytes(a.task.AllData), from})
	}
}

// dataLeft returns replica.Signs.DataLeft.
func (a *agent) dataLeft() time.Duration {
	const longest = 24 * time.Hour
	c := a.dataCopy.Load()
	if c == nil {
		return 0
	}
	copied := a.peers.copied.Load()
	left := float64(time.Since(c.began)) * float64(max(c.until-copied, 0)) / float64(max(copied-c.from, 1))
	return time.Duration(min(left, float64(longest)))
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
	a.dataCopy.Store(nil)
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
