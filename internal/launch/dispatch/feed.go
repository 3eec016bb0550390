package dispatch

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// sendFeed sends the blocks of the feed to one machine at a time, until ctx ends. The others copy them from that one.
func (c *client) sendFeed(ctx context.Context) {
	log, flush := repeat.Logger(c.log)
	defer flush()
	var receiver string
	for hasFailed := false; ctx.Err() == nil; {
		m, isFound := chooseReceiver(c.contacts(ctx), receiver, hasFailed)
		oldest, hasBlocks, err := c.feed.Oldest()
		if isFound && hasBlocks && err == nil {
			receiver, err = m.name, host.SendFeed(ctx, m.peer, oldest)
		}
		hasFailed = err != nil
		if hasFailed && ctx.Err() == nil && !errors.Is(err, pipe.ErrLost) { // a watcher reports that
			log.Warn("cannot send the feed to "+receiver+"; training waits, and the copy is retried", "error", err)
		}
		if hasFailed || !isFound || !hasBlocks {
			notify.Wait(ctx, nil, pollInterval/4)
		}
	}
}

// chooseReceiver returns the machine that receives the feed: the last one for as long as that works, and otherwise the
// next one. It prefers the members of the largest view, which can pass the blocks on to most nodes.
func chooseReceiver(machines []contact, last string, hasFailed bool) (receiver contact, isFound bool) {
	start := slices.IndexFunc(machines, func(m contact) bool { return m.name == last })
	if start < 0 || hasFailed {
		start++
	}
	largest := -1
	for i := range machines {
		m := machines[(start+i)%len(machines)]
		if m.Phase != host.Running || m.Ready == nil || m.Silent {
			continue
		}
		world := 0
		if m.Progress != nil && m.Progress.Age == 0 { // the last view of a frozen node says nothing
			world = m.Progress.World
		}
		if world > largest {
			receiver, largest = m, world
		}
	}
	return receiver, largest >= 0
}

// fetchCheckpoints copies the new checkpoints of a run with a feed, until ctx ends. The writer deletes only batches
// that a checkpoint on its own machine covers, so the run can resume even if all other machines are lost.
func (c *client) fetchCheckpoints(ctx context.Context) {
	log, flush := repeat.Logger(c.log)
	defer flush()
	for notify.Wait(ctx, nil, pollInterval) {
		for _, m := range c.contacts(ctx) {
			if m.Phase != host.Running || c.results.has(m.Saved) {
				continue
			}
			fetch := func() error { return c.results.fetch(ctx, m.peer, m.Saved, func(host.Transfer) {}) }
			if err := c.exclusive(ctx, fetch)(); err != nil && ctx.Err() == nil && !errors.Is(err, pipe.ErrLost) {
				log.Warn("cannot fetch a checkpoint from "+m.name+", so the feed may fill up; retrying", "error", err)
				notify.Wait(ctx, nil, noticeAfter)
			}
		}
	}
}
