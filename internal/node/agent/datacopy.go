package agent

import (
	"context"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// A run that machines join without data depends on the node that has the data. Each joined node therefore copies the whole training
// set in the background, and the inviting node reports when the first copy is complete.

// copiedInterval is the interval at which a node asks the others whether they have copied the data.
const copiedInterval = 500 * time.Millisecond

// replicateData takes this node's part in copying the data, until that is done or ctx ends.
func (a *agent) replicateData(ctx context.Context) {
	if a.joined() != nil {
		if a.fetchData(ctx) {
			a.server.copied.Store(true)
			a.reportData(a.cfg.Gossip.Name, "this node has a copy of all data, and can continue the run without the other machines")
		}
		return
	}
	select {
	case <-a.server.invited:
	case <-ctx.Done():
		return
	}
	if !a.fetchData(ctx) { // a node serves only the blocks that it has
		return
	}
	if node, ok := a.awaitCopy(ctx); ok {
		a.reportData(node, node+" has a copy of all data: the run continues if this machine is turned off")
	}
}

// fetchData downloads the samples that are not on this machine, and reports whether all of them are now.
func (a *agent) fetchData(ctx context.Context) bool {
	err := dataset.Fetch(ctx, a.task.AllData)
	if err != nil && ctx.Err() == nil {
		a.log.Warn("cannot copy all data to this machine, so the run depends on their source: raise --data-cache, or free disk space", "error", err)
	}
	return err == nil
}

// awaitCopy returns the name of a node that has copied all data, or false when ctx ends.
func (a *agent) awaitCopy(ctx context.Context) (node string, ok bool) {
	for ctx.Err() == nil {
		for _, f := range a.others() {
			if _, err := pull.Copied.Get(ctx, a.client, f.Addr, 0, 0); err == nil {
				return f.ID, true
			}
		}
		notify.Wait(ctx, nil, copiedInterval)
	}
	return "", false
}

// reportData reports an event about the data of a node, from any goroutine.
func (a *agent) reportData(node, text string) {
	a.queue.post(func() {
		a.Report(report.Event{Time: time.Now(), Kind: string(report.EventData), Step: a.host.Node().State().Step, Node: node, Text: text})
	})
}
