package agent

import (
	"context"
	"io/fs"
	"slices"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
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

// feedSources returns the other nodes of the run as a ring of names has them, backward from this node.
func (a *agent) feedSources() (sources []inbox.Source) {
	others := a.others()
	before := slices.IndexFunc(others, func(f view.Fact) bool { return f.ID > a.cfg.Gossip.Name })
	if before < 0 {
		before = len(others)
	}
	for _, f := range slices.Backward(slices.Concat(others[before:], others[:before])) {
		sources = append(sources, func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
			return pull.Feed.Join(name).Get(ctx, a.client, f.Addr, offset, length)
		})
	}
	return sources
}

// answerFeed serves pull.Feed.
func (a *agent) answerFeed(ctx context.Context, name string, r rpc.PartRequest) ([]byte, error) {
	if a.inbox == nil {
		return nil, fs.ErrNotExist
	}
	return a.inbox.Store().Answer(ctx, name, r.Offset, r.Length)
}
