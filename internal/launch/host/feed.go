package host

import (
	"cmp"
	"context"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
)

// relayFeed lets the node ask the client for pull.Feed, until ctx ends. The caller holds s.mu.
func (s *session) relayFeed(ctx context.Context) (err error) {
	if s.relay == nil {
		if s.relay, err = inbox.NewRelay(ctx, s.answerRelay); err != nil {
			return err
		}
	}
	return s.relay.Offer(s.Dir.run().Checkpoints())
}

// answerRelay is an inbox.Source.
func (s *session) answerRelay(ctx context.Context, request string) ([]byte, error) {
	if request == inbox.AskCheckpoint {
		return nil, s.copyNewestCheckpoint(ctx)
	}
	return s.client(ctx, pipe.Request{Name: pull.Feed.Join(request).Name})
}

// copyNewestCheckpoint copies that of the client, while the node runs. It does not recreate a removed run.
func (s *session) copyNewestCheckpoint(ctx context.Context) error {
	s.copying.Lock()
	defer s.copying.Unlock()
	o, err := s.Dir.orders()
	if o == nil {
		return cmp.Or(err, errRemoved)
	}
	store, err := checkpoint.Open(checkpoint.OS(), s.Dir.run().Checkpoints())
	if err != nil {
		return err
	}
	defer s.transfer.Store(nil)
	c := CheckpointCopy{From: s.client, To: store, Run: o.Invitation.Run, Show: s.show, Log: s.Log}
	_, err = c.Newest(ctx, 0, 0)
	return err
}
