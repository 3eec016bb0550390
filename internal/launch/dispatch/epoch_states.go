package dispatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// collectOffers passes the states of the epochs from the machines to the outbox, until ctx ends.
func (c *client) collectOffers(ctx context.Context) {
	log, flush := repeat.Logger(c.log)
	defer flush()
	for notify.Wait(ctx, nil, pollInterval/4) {
		machines := c.contacts(ctx)
		err := errors.Join(c.copyOffers(ctx, machines), c.dropOffers(ctx, machines))
		if err != nil && ctx.Err() == nil && !errors.Is(err, pipe.ErrLost) { // a watcher reports that
			log.Warn("cannot fetch the state of an epoch; training waits, and the copy is retried", "error", err)
			notify.Wait(ctx, nil, noticeAfter)
		}
	}
}

// copyOffers copies each new state from the first machine that delivers it, as far as the outbox has room.
func (c *client) copyOffers(ctx context.Context, machines []contact) (failures error) {
	for _, m := range machines {
		for _, o := range m.Offers {
			if c.outbox.Has(o) || c.outbox.IsFull() {
				continue
			}
			if err := host.CopyOffer(ctx, m.peer, o, c.outbox, c.showOffer(m.name, o)); err != nil {
				failures = errors.Join(failures, fmt.Errorf("%s: %w", m.name, err))
			}
		}
	}
	return failures
}

// showOffer returns a function that logs the progress of a long copy.
func (c *client) showOffer(machine string, o outbox.Offer) func(host.Transfer) {
	shownAt := time.Now()
	return func(t host.Transfer) {
		if time.Since(shownAt) >= noticeAfter {
			shownAt = time.Now()
			const text = "fetching %s of epoch %d from %s: %d of %d MB"
			c.log.Info(fmt.Sprintf(text, t.What, o.Epoch, machine, t.Done/1e6, t.Total/1e6))
		}
	}
}

// dropOffers lets the machines continue whose states the outbox has.
func (c *client) dropOffers(ctx context.Context, machines []contact) error {
	failures := make([]error, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() {
			for _, o := range m.Offers {
				if !c.outbox.Has(o) {
					return
				}
				if err := host.DropOffer(ctx, m.peer, o); err != nil {
					failures[i] = fmt.Errorf("%s: %w", m.name, err)
				}
			}
		})
	}
	calls.Wait()
	return errors.Join(failures...)
}
