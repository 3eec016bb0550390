package agent

import (
	"context"
	"io/fs"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// openFeed starts to receive the batches that follow a state, and returns replica.HostConfig.Feed.
func (a *agent) openFeed(s *step.State) replica.Feeder {
	if !a.task.HasFeed() {
		return nil
	}
	a.inbox = inbox.New(inbox.NewStore(a.cfg.Checkpoints), a.task.FeedLayout(), s.Feed.Batches)
	a.calls.Go(func() { a.inbox.Load(a.ctx) })
	a.calls.Go(func() { a.inbox.Mirror(a.ctx, a.feedSources, a.log) })
	return func(number uint64, done func(*batches.Batch, error)) (cancel func()) {
		if b, err := a.inbox.Peek(number); b != nil && b.Program == "" || err != nil {
			a.queue.post(func() { done(b, err) })
			return func() {}
		}
		ctx, cancel := context.WithCancel(a.ctx)
		a.calls.Go(func() {
			defer cancel()
			b, err := a.inbox.Batch(ctx, number)
			if err == nil {
				step.PrepareBatch(a.task, b)
			}
			if ctx.Err() == nil {
				a.queue.post(func() { done(b, err) })
			}
		})
		return cancel
	}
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
		sources = append(sources, func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() {
				for notify.Wait(ctx, nil, lostSourceCheck) {
					if hasLost(a.server.status.Load(), f) {
						cancel()
					}
				}
			}()
			return pull.Feed.Join(name).Get(ctx, a.client, f.Addr, offset, length)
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
func (a *agent) answerFeed(ctx context.Context, name string, r rpc.PartRequest) ([]byte, error) {
	if a.inbox == nil {
		return nil, fs.ErrNotExist
	}
	return a.inbox.Server().Answer(ctx, name, r.Offset, r.Length)
}
