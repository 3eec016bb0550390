package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// The speed of a virtual computer changes with the other guests of its host, by a third within minutes. With -beside,
// one machine trains during the cluster's window and not before it, so that both meet the same load.

// measureBeside returns the cluster's window, and records the steps that one machine has taken meanwhile.
func (c *comparer) measureBeside(ctx context.Context) (many window, err error) {
	j, err := c.oneJob.parse()
	if err != nil {
		return many, err
	}
	if j.Validation != nil || c.oneJob.hasValidationArrays() {
		return many, errors.New("-beside cannot measure a job with validation")
	}
	var during overlap
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() (err error) {
		defer during.hasEnded.Store(true)
		together := trial{model: c.model, job: c.job, onWindow: func() { during.hasBegun.Store(true) }}
		many, err = c.measure(ctx, together, warmUpCluster, shortRounds)
		return err
	})
	both.Go(func() error {
		const epochSteps = 100_000
		alone := trial{model: c.loneModel(), job: c.oneJob.endless(epochSteps), apart: true, enough: during.follow}
		if _, err := c.train(ctx, alone); err != nil {
			return fmt.Errorf("one machine: %w", err)
		}
		return nil
	})
	if err := both.Wait(); err != nil {
		return many, err
	}
	if len(during.steps) == 0 {
		return many, errors.New("one machine took no whole step during the cluster's window; give more -updates")
	}
	c.setOne(window{cost: fit(during.steps, nil), full: during.steps}, j)
	return many, nil
}

// An overlap collects the steps of a run that fall into the window of another one.
type overlap struct {
	hasBegun, hasEnded atomic.Bool // the window

	running uint64 // the step that the run was computing when the window began
	steps   []span
}

// follow is the trial.enough of the run.
func (o *overlap) follow(l *timeline) bool {
	updates := spansOf(l.spans(), step.Update, 0)
	if !o.hasBegun.Load() && len(updates) > 0 {
		o.running = updates[len(updates)-1].step + 1
	}
	o.steps = spansOf(updates, step.Update, max(o.running, warmUpAlone))
	return o.hasEnded.Load()
}
