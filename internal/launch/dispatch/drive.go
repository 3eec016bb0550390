package dispatch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// drive performs the actions of the steering until it ends the command, and removes the run if it says so. tick is
// called before each decision, and ends the command with its error. It may be nil.
func (c *client) drive(ctx context.Context, goal steer.Goal, tick func(context.Context) error) error {
	c.begin(time.Now(), goal)
	last, err := c.loop(ctx, tick)
	c.vanished = c.rec.Seeded && !slices.ContainsFunc(c.machines, (*machine).mayHaveFiles)
	failure := c.fatal
	if text := c.steering.Failure(); text != "" {
		failure = errors.New(text)
	}
	switch observes := goal == steer.Copy || goal == steer.Signal; {
	case observes && last.Text != "":
		return errors.New(last.Text)
	case observes:
		return err
	case err != nil:
		return c.abandon(ctx, err)
	case last.Verb == steer.Remove:
		return errors.Join(failure, c.losses(), c.cleanUp(ctx))
	case last.Success:
		c.log.Warn(c.keptText(last.Text))
		return failure
	case last.Text == "":
		return c.abandon(ctx, failure)
	}
	return errors.Join(failure, c.incomplete(last.Text))
}

// loop returns the last action of the steering.
func (c *client) loop(ctx context.Context, tick func(context.Context) error) (last steer.Action, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer c.helpers.Wait()
	defer cancel()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		if tick != nil {
			if err := tick(ctx); err != nil {
				return last, err
			}
		}
		var actions []steer.Action
		if now := time.Now(); !c.awaitsRollCall(now) {
			if actions, err = c.decide(now); err != nil {
				return last, err
			}
		}
		for _, a := range actions {
			if a.Verb == steer.Remove || a.Verb == steer.Leave {
				return a, nil
			}
			c.start(ctx, a)
		}
		c.watchAll(ctx)
		select {
		case update := <-c.updates:
			update()
		case <-ticker.C:
		case <-ctx.Done():
			return last, context.Cause(ctx)
		}
		c.flush()
	}
}

// start performs a task in the background.
func (c *client) start(ctx context.Context, a steer.Action) {
	m := c.machine(a.Machine)
	done := &doneTask{Action: a, conn: m.conn}
	shownAt := time.Now()
	perform := c.task(ctx, a, m, func(t host.Transfer) {
		done.outcome.Advanced = true
		if time.Since(shownAt) >= noticeAfter {
			shownAt = time.Now()
			c.log.Info(fmt.Sprintf("fetching %s from %s: %d of %d MB", t.What, m.Name, t.Done/1e6, t.Total/1e6))
		}
	})
	if a.Verb == steer.Seed { // the machine reports the progress
		c.setTraining(false)
	}
	c.helpers.Go(func() {
		if err := perform(); err != nil {
			done.outcome.Error, done.outcome.Lost = err.Error(), errors.Is(err, pipe.ErrLost)
		}
		done.polls = done.conn.polls.Load()
		done.conn.wake.Send()
		c.post(ctx, func() { m.done = done })
	})
}

// task returns the function that performs a task. Any goroutine may call that function.
func (c *client) task(ctx context.Context, a steer.Action, m *machine, show func(host.Transfer)) func() error {
	own := m.conn.peer(c.rec.dirOf(m.Node))
	from := m.conn.peer(c.rec.dirOf(a.Dir.Node)) // for a copy
	switch a.Verb {
	case steer.Seed:
		request := host.Seed{Orders: m.conn.orders.Load()}
		return func() (err error) {
			if request.Version, err = c.plan.source.prepare(); err != nil {
				return err
			}
			return own.JSON(ctx, host.CallSeed, request, nil)
		}
	case steer.TakeOver:
		return func() error {
			return own.JSON(ctx, host.CallTakeOver, host.TakeOver{ID: c.rec.ID, From: a.Dir.Node}, nil)
		}
	case steer.Fetch:
		saved := m.dirs()[a.Dir.Node]
		return c.exclusive(ctx, func() error { return c.results.fetch(ctx, from, saved, show) })
	}
	logs := c.logsOf(m, a.Dir.Node)
	return c.exclusive(ctx, func() error {
		if err := c.results.fetchLogs(ctx, from, logs, true, show); err != nil || a.Verb == steer.FetchLogs {
			return err
		}
		return c.results.fetchKept(ctx, from, show)
	})
}

// dirs returns the results in the run's directories on a connected machine, by node.
func (m *machine) dirs() map[string]host.Saved {
	all := map[string]host.Saved{m.Node: m.report.Saved}
	for _, s := range m.report.Siblings {
		all[s.Node] = s.Saved
	}
	return all
}

// exclusive makes a copy into the run directory wait for all other such copies, also those of other commands.
func (c *client) exclusive(ctx context.Context, fetch func() error) func() error {
	return func() error {
		waited := c.awaiting("another copy into " + string(c.dir))
		defer waited()
		for {
			switch lock, err := files.Lock(c.dir.FetchLock(), os.O_CREATE); {
			case err == nil || errors.Is(err, errors.ErrUnsupported): // copies are verified in any case
				waited()
				return errors.Join(fetch(), lock.Close())
			case !errors.Is(err, files.ErrLocked):
				return err
			case !notify.Wait(ctx, nil, pollInterval/4):
				return context.Cause(ctx)
			}
		}
	}
}

// losses returns an error if a node has ended with steps that no machine has any more.
func (c *client) losses() (all error) {
	local := c.results.local()
	if local.Final || c.fatal != nil || c.vanished {
		return nil
	}
	for _, m := range c.filter(func(m *machine) bool { return m.report.Lost != "" }) {
		all = errors.Join(all, fmt.Errorf("%s has lost work: %s", m.Name, m.report.Lost))
	}
	if r := c.ended; all == nil && r != nil && r.Step > local.Step {
		c.log.Warn(fmt.Sprintf("%s had reached step %d, but has no checkpoint of it", r.Node, r.Step))
	}
	if all != nil {
		return fmt.Errorf("%w\n%s has %s, from which the run resumes", all, c.dir, c.fetched().Text)
	}
	return nil
}
