package agent

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// onPart serves the payloads of package pull.
func (s *server) onPart(ctx context.Context, r rpc.PartRequest) ([]byte, error) {
	p, name := pull.Of(r.Name)
	if p == pull.Large {
		return largePayload, nil
	}
	if state := s.copying.Load(); state != nil && p == pull.Start {
		return state.Answer(name, r.Offset)
	}
	if err := s.running(); err != nil {
		return nil, err
	}
	if s.exited.Load() && p != pull.History && p != pull.Checkpoints && p != pull.Scores { // nodes that end together still copy these from each other
		if s.stopped.Load() != nil {
			return nil, errRunStopped
		}
		return nil, replica.ErrGone
	}
	switch a := s.agent; p {
	case pull.Invitation:
		return s.encodedInvitation()
	case pull.Callback:
		return s.callBack(ctx, name)
	case pull.Scores:
		if scoring := s.scoring.Load(); scoring != nil {
			return scoring.answer(r)
		}
		return nil, nil // not yet
	case pull.Start:
		return s.start().Answer(name, r.Offset)
	case pull.Features:
		return a.task.Backbone.Export(r.Offset, r.Length), nil
	case pull.Samples:
		return s.lend(ctx, name)
	case pull.Feed:
		return a.answerFeed(ctx, name)
	case pull.History:
		return a.cfg.Past.answer(ctx, name, r.Offset)
	case pull.Checkpoints:
		return pull.Answer(a.cfg.Checkpoints, name, r.Offset, r.Length)
	}
	return s.serveData(ctx, name, r)
}

// others returns the other nodes of this run, by name.
func (a *agent) others() []view.Fact {
	return slices.DeleteFunc(a.peers.training(), func(f view.Fact) bool { return f.ID == a.self.ID || f.Trajectory != a.task.Trajectory })
}

// sharedData is this node's dataset in the form in which other nodes read it. The first request prepares it, which may read
// all of the data once. After an error, the next request tries again.
type sharedData struct {
	open func() (*dataset.Share, error)
	busy chan struct{} // holds a token while a request uses the next field
	data *dataset.Share
}

func (s *sharedData) get(ctx context.Context) (*dataset.Share, error) {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.data == nil {
		data, err := s.open()
		if err != nil {
			return nil, err
		}
		s.data = data
	}
	return s.data, nil
}

// part is like pull.AnswerData.
func (s *sharedData) part(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
	data, err := s.get(ctx)
	if err != nil {
		return nil, err
	}
	return pull.AnswerData(ctx, data, name, offset, length)
}
