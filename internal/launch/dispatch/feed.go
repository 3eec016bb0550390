package dispatch

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// checkFeedable returns an error if the job has a feed that a running node cannot receive. The release of a connection
// does not tell, since a node keeps the program with which it was started.
func (c *client) checkFeedable() error {
	for _, m := range c.machines {
		if r := m.report; c.feed != nil && r.Active && r.Phase == host.Running && !r.PullsFeed {
			const text = "cannot send the feed to %s: its node runs an earlier release of dlnode. " +
				"Stop the run, and then resume it with this release"
			return fmt.Errorf(text, m.Name)
		}
	}
	return nil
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
