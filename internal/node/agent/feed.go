package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/train/report"
)

// openFeed starts the inbox, and returns replica.HostConfig.Feed.
func (a *agent) openFeed() replica.Feeder {
	if !a.task.HasFeed() {
		return nil
	}
	isGuest := a.cfg.source().Joined != nil
	cfg := inbox.Config{Checkpoints: a.cfg.Checkpoints, IsGuest: isGuest, Peers: a.feedSources, Log: a.log}
	a.inbox = inbox.New(cfg, a.task.FeedLayout())
	a.calls.Go(func() { a.inbox.Run(a.ctx) })
	return feeder{a}
}

// feeder is the replica.Feeder of an agent.
type feeder struct{ *agent }

// start calls wait in a goroutine, and posts the function that it returns, unless it was canceled.
func (f feeder) start(wait func(context.Context) (done func())) (cancel func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	f.calls.Go(func() {
		defer cancel()
		if done := wait(ctx); ctx.Err() == nil {
			f.queue.post(done)
		}
	})
	return cancel
}

func (f feeder) Batch(number uint64, forecast batches.Forecast, done func(*batches.Batch, error)) (cancel func()) {
	b, err := f.inbox.Peek(number, forecast)
	if b != nil && b.Program == "" || err != nil {
		f.queue.post(func() { done(b, err) })
		return func() {}
	}
	return f.start(func(ctx context.Context) func() {
		b, err := f.inbox.Await(ctx)
		if err == nil {
			step.PrepareBatch(f.task, b)
		}
		return func() { done(b, err) }
	})
}

func (f feeder) Parts(parts []batches.Part, done func(error)) (cancel func()) {
	await := f.inbox.Fetch(parts)
	return f.start(func(ctx context.Context) func() {
		err := await(ctx)
		return func() { done(err) }
	})
}

func (f feeder) Checkpoint(after uint64, done func()) (cancel func()) {
	return f.start(func(ctx context.Context) func() {
		log, flush := repeat.Logger(f.log)
		defer flush()
		for {
			version, err := f.copyWritersCheckpoint(ctx, after)
			if version > after {
				log.Info(replica.ErrBehindFeed.Error())
				return done
			}
			if err != nil && ctx.Err() == nil {
				log.Warn("cannot copy the checkpoint of the feed's writer; retrying", "error", err)
			}
			if !notify.Wait(ctx, nil, time.Second) {
				return done
			}
		}
	})
}

// copyWritersCheckpoint returns the version of the newest intact checkpoint, if that is later than some version.
func (a *agent) copyWritersCheckpoint(ctx context.Context, after uint64) (version uint64, err error) {
	failed := a.inbox.CopyCheckpoint(ctx) // the store may have one all the same
	versions, err := a.saver.store.Versions(a.task.Trajectory)
	if len(versions) == 0 || slices.Max(versions) <= after {
		return 0, errors.Join(failed, err)
	}
	newest, _, err := a.saver.store.Latest(a.task.Trajectory)
	if err != nil {
		return 0, errors.Join(failed, err)
	}
	return newest.Transition, failed
}

// feedSources returns the other nodes of the run as a ring of names has them, backward from this node. It omits a node
// that the view has lost: if that is frozen, gossip knows it for much longer, and each request to it would hang.
func (a *agent) feedSources() (sources []inbox.Source) {
	others := slices.DeleteFunc(a.others(), func(f view.Fact) bool { return hasLost(a.server.status.Load(), f) })
	before := slices.IndexFunc(others, func(f view.Fact) bool { return f.ID > a.cfg.Gossip.Name })
	if before < 0 {
		before = len(others)
	}
	for _, f := range slices.Backward(slices.Concat(others[before:], others[:before])) {
		sources = append(sources, func(ctx context.Context, request string) ([]byte, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() {
				for notify.Wait(ctx, nil, lostSourceCheck) {
					if hasLost(a.server.status.Load(), f) {
						cancel()
					}
				}
			}()
			return pull.Feed.Join(request).Get(ctx, a.client, f.Addr, 0, 0)
		})
	}
	return sources
}

// lostSourceCheck is how often a request for the feed looks whether its source is lost.
const lostSourceCheck = 200 * time.Millisecond

// hasLost reports whether a node has failed, and has not become a member again. status may be nil.
func hasLost(status *report.Status, f view.Fact) bool {
	isIt := func(m report.MemberStatus) bool { return m.Node == f.ID && m.Incarnation == f.Incarnation }
	return status != nil && slices.ContainsFunc(status.Lost, isIt) && !slices.ContainsFunc(status.Members, isIt)
}

// answerFeed serves pull.Feed.
func (a *agent) answerFeed(ctx context.Context, request string) ([]byte, error) {
	if a.inbox == nil {
		return nil, errors.New("this node has no feed")
	}
	return a.inbox.Answer(ctx, request)
}
